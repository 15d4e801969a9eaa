# Boots systemd on a copy of this machine, which runs the script $2 there. The script finds the package $1 as upkeep.deb in its working
# directory. The exit code is that of the script. Must be run as the first process in new namespaces, in an empty directory.
. "$(dirname "$0")/copy.sh"
mount -t tmpfs none /run # systemd-nspawn stores its state there

mkdir root/job
cp "$1" root/job/upkeep.deb
cp "$2" root/job/job.sh
cat > root/etc/systemd/system/job.service <<'UNIT'
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
WorkingDirectory=/job
ExecStart=/bin/sh -eux job.sh
StandardOutput=file:/job/log
StandardError=file:/job/log
UNIT

# systemd gets a separate subtree of control groups, which it sees as the whole hierarchy.
groups=$(awk '$3 == "cgroup2" {print $2; exit}' /proc/mounts)/upkeep-install-$$-$(date +%N)
mkdir "$groups"
trap 'find "$groups" -depth -type d -exec rmdir {} +' EXIT
cat > boot.sh <<'BOOT'
mount -t cgroup2 none /sys/fs/cgroup
exec systemd-nspawn --quiet --directory=root --boot --private-network --register=no --keep-unit --link-journal=no --console=pipe \
	systemd.unit=job.service
BOOT
code=0
sh -eu -c 'echo 0 > "$1/cgroup.procs"; exec unshare --cgroup --mount --pid --fork --mount-proc sh -eu boot.sh' enter "$groups" \
	< /dev/null > console 2>&1 || code=$?
cat root/job/log || cat console
exit $code
