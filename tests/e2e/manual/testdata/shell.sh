# Each machine's shell begins with this file. The home directory has the name of the machine. Its subdirectories etc and data replace
# the directories of the service. Do not run it by hand: it expects namespaces of its own, and changes their mounts and host name.
HOSTNAME=${HOME##*/}

# serve starts a server in the background, in place of the previous one. On the reader's machine, it waits until the server is ready. The other
# machines cannot wait, because their members need each other.
serve() {
	halt_server
	: >~/server.log
	served=("$@")
	# `upkeep local` reads commands from its input, which must stay open.
	launch "$@" <>~/input >>~/server.log 2>&1 &
	server=$!
	case $HOSTNAME,$2 in
	reader,local) await_log 'Ctrl-C stops all' ;;
	reader,*) await_log 'ready to serve client requests' ;;
	esac
}

# launch is the process of a server. installed.sh replaces it.
launch() { exec "$@"; }

# serve_again repeats the last start, as after a reboot.
serve_again() { serve "${served[@]}"; }

# exits_with waits until the server ends and stays stopped, and fails unless it has this exit code.
exits_with() {
	wait "$server"
	local code=$?
	server=
	[ $code = "$1" ]
}

# await_log prints the log of the server as soon as it contains a text. It fails if the server ends.
await_log() {
	while kill -0 $server && ! grep -q "$1" ~/server.log; do sleep 0.1; done
	cat ~/server.log
	kill -0 $server
}

halt_server() {
	[ -z "$server" ] || { kill $server; wait $server; } 2>/dev/null
	server=
}

# steady prints a configuration file with the election timeout of the test, because a member with such a file ignores the environment.
steady() { cat "$1" && echo "election-timeout: $ETCD_ELECTION_TIMEOUT"; }

systemctl() {
	case $* in
	stop\ upkeep) halt_server ;;
	*--no-block\ upkeep) steady ~/etc/upkeep.yaml >~/etc/steady.yaml && serve upkeep --config-file ~/etc/steady.yaml ;;
	*start\ upkeep) systemctl start --no-block upkeep && await_log 'ready to serve client requests' ;;
	*) return 1 ;;
	esac
}

# scp copies files to a directory of another machine, which is given as root@HOST:DIRECTORY.
scp() {
	local target=${!#}
	local machine=${target%%:*}
	local dir=~/../m${machine: -1}${target#*:$HOME}
	mkdir -p "$dir" && cp "${@:1:$#-1}" "$dir"
}

# The machines have no user upkeep.
chown() { [ "$1" = upkeep ] && [ -e "$2" ]; }

# The programs are already built.
make() { [ "$*" = local ] && serve bin/upkeep local; }

# Promotions of members follow each other without the usual pause.
[ $HOSTNAME = reader ] || export UPKEEP_SETTLE=100ms

mkfifo ~/input &&
	{ echo 127.0.0.1 localhost; for n in 1 2 3 4 5; do echo 10.0.0.$n m$n; done; } >~/hosts &&
	mount -t proc proc /proc &&
	mount --bind ~/hosts /etc/hosts &&
	hostname $HOSTNAME
