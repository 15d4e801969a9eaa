# A scheduler that runs on several machines, of which one at a time leads. It needs etcdctl or upkeepctl.

ctl() { if command -v etcdctl >/dev/null; then etcdctl "$@"; else upkeepctl "$@"; fi; }

# lead NAME tries to become the leader. It fails if another instance leads.
lead() {
	lease=$(ctl lease grant 60 | cut -d ' ' -f 2)
	ctl txn >/dev/null <<-END
		create("scheduler/leader") = "0"

		put scheduler/leader $1 --lease=$lease


	END
	[ "$(ctl get scheduler/leader --print-value-only)" = "$1" ]
}

# revision prints the current revision.
revision() { ctl get / -w fields | sed -n 's/^"Revision" : //p'; }

# next_value KEY REVISION waits until a key changes after a revision, and prints the new value. If the history since then has been
# compacted, it prints the current value.
next_value() {
	# A watch prints PUT, the key and the value, and then runs the command, which ends the watch.
	value=$(ctl watch "$1" --rev="$(($2 + 1))" -- sh -c 'kill $PPID' 2>/dev/null | sed -n 3p)
	echo "${value:-$(ctl get "$1" --print-value-only)}"
}
