# The shell of a mission reads this file at its start. It adds the words of the labs that cannot be programs, because a
# shell has commands or variables with these names. Only bash runs the last part.
# shellcheck shell=bash

help() {
	if [ $# -gt 0 ]; then
		upkeepctl help "$@"
		return
	fi
	cat <<'END'
This is a real shell, so put single quotes around values with & ; > or $.
put k v, get k, alarm list           all of upkeepctl; help put explains one
write 20 k 500KB                     puts 20 values of 500 KB to k
quit                                 ends the mission, as exit does
END
	member help
}

quit() { exit; }

# kill ends a member if it is given one, as in `kill 2`. For jobs and processes, it is the shell's own.
kill() {
	for _last; do :; done
	case $1,$_last in
	-l,*) command kill "$@" ;;
	[1-9],* | *,[1-9] | *,m[1-9] | *,leader | *,follower)
		case $1 in -9 | -KILL | -SIGKILL) shift ;; esac
		for _member; do member kill "$_member" || return; done
		;;
	*) command kill "$@" ;;
	esac
}

# cut and join are the system's programs, unless they are given only a member.
cut() { _member_or_program cut "$@"; }
join() { _member_or_program join "$@"; }

_member_or_program() {
	case $#,${2-} in
	2,[1-9] | 2,m[1-9] | 2,leader | 2,follower) member "$@" ;;
	*) command "$@" ;;
	esac
}

# diff compares revisions if it begins with one, as in `diff 5`. For files, it is the system's program.
diff() {
	case ${1-} in
	'' | *[!0-9]*) command diff "$@" ;;
	*) upkeepctl diff "$@" ;;
	esac
}

# wait lets time pass if it is given a duration, as in `wait 1h`.
wait() {
	case $1 in
	[0-9]*[smhdw]) member wait "$@" ;;
	*) command wait "$@" ;;
	esac
}

# _refresh_rev runs before each command, and sets $rev to the current revision if the command uses it. Once the learner
# has assigned to the variable, it is an ordinary one until it is unset.
_refresh_rev() {
	case " $BASH_COMMAND " in
	*" rev="*) _given_rev=none ;;
	*\$rev[!A-Za-z0-9_]* | *\$\{rev[!A-Za-z0-9_]* | *"(("*rev*)
		if [ "${rev-$_given_rev}" = "$_given_rev" ]; then
			_given_rev=$(member revision)
			rev=$_given_rev
		fi
		;;
	esac
	return 0
}

if [ -n "$BASH_VERSION" ]; then
	unset PROMPT_COMMAND
	set -o functrace # for functions and subshells, too
	trap '_refresh_rev "$_"' DEBUG # the argument keeps $_
fi
