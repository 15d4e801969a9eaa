# Runs the script $1 with the remaining arguments. In that script, the command `engine` runs Podman without control groups, and everything
# that Podman writes stays in memory. Must be run as the first process in new namespaces, in an empty directory.
mount -t tmpfs none .
cd "$PWD" # enter the new mount; until here, the shell is still in the directory below it
mount -t tmpfs none /run
mount -t proc proc /proc
mount -t tmpfs none /sys/fs/cgroup # Podman creates control groups for a pod even when told not to use any
ip link set lo up
# By default, a container requests higher limits than this process has, which may not be permitted.
cat > containers.conf <<'CONF'
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
CONF
cat > engine <<ENGINE
#!/bin/sh
export CONTAINERS_CONF="$PWD/containers.conf"
exec podman --root "$PWD/store" --runroot "$PWD/run" --tmpdir "$PWD/tmp" --storage-driver vfs --cgroup-manager cgroupfs --runtime-flag cgroup-manager=disabled \\
	--events-backend file "\$@"
ENGINE
chmod +x engine
PATH=$PWD:$PATH
export PATH
exec 2>&1
sh -eux "$@"
