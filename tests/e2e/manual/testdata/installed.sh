# Runs after shell.sh, and makes the machine behave as if the package were installed. It follows the table of steps in
# docs/recovery.md. The data directory DIR has its WAL in DIR.wal.
# shellcheck shell=bash

# unit prints a setting of the packaged unit.
unit() { sed -n "s/^$1=//p" "${checkout:?}/packaging/service/upkeep.service"; }

# settings prints the flags of a member as a config file. The file also replaces the environment.
settings() {
	local data=default.etcd
	echo "election-timeout: $ETCD_ELECTION_TIMEOUT"
	[ -z "$UPKEEP_SETTLE" ] || echo "upkeep-settle: $UPKEEP_SETTLE"
	while [ $# -gt 0 ]; do
		case $1,$2 in
		--data-dir,*) data=$2 && shift ;;
		*, | *,--*) echo "${1#--}: true" ;;
		*) echo "${1#--}: $2" && shift ;;
		esac
		shift
	done
	echo "data-dir: $data"
	echo "wal-dir: $data.wal"
}

# launch runs a member as systemd runs the unit. It ends with the exit code of a member that is not restarted.
launch() {
	local command member code
	read -ra command < <(unit ExecStart | sed "s|/usr/bin/||; s|/etc/upkeep|$HOME/etc|")
	settings "${@:2}" >~/etc/upkeep.yaml
	trap 'kill $member; wait $member; exit' TERM
	while :; do
		"${command[@]}" &
		member=$!
		wait $member
		code=$?
		[[ $(unit Restart) = always && " $(unit RestartPreventExitStatus) " != *" $code "* ]] || exit $code
		sleep "$(unit RestartSec)"
	done
}

# mv takes the WAL along with its data directory.
mv() { command mv "$@" && { [ ! -d "$1.wal" ] || command mv "$1.wal" "$2.wal"; }; }

# rm deletes the separate WAL in place of member/wal.
rm() { command rm "${@/%\/member\/wal/.wal}"; }

# upkeepctl gives a restore the directory for the WAL.
upkeepctl() {
	local wal=()
	[[ " $* " =~ \ restore\ .*--data-dir\ ([^ ]+) ]] && wal=(--wal-dir "${BASH_REMATCH[1]}.wal")
	command upkeepctl "$@" "${wal[@]}"
}
