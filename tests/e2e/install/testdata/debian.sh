# Installs the package $1 and uses it. Must be run as the first process in new namespaces, in an empty directory.
. "$(dirname "$0")/copy.sh"
mount -t proc proc root/proc
mount --rbind /dev root/dev
mount -t tmpfs none root/tmp
mount -t tmpfs none root/run
cp "$1" root/tmp/upkeep.deb
ip link set lo up

cat > root/tmp/job.sh <<'JOB'
set -eux
refute() { if "$@"; then exit 1; fi; } # set -e ignores failures of commands negated with !
cd /tmp
groupadd --system upkeep # as an operator does who prepares the certificates
dpkg --install upkeep.deb
test "$(id -gn upkeep)" = upkeep
dpkg --verify upkeep
test "$(getent passwd upkeep | cut -d: -f6,7)" = /var/lib/upkeep:/usr/sbin/nologin
test -s /usr/share/man/man1/upkeep.1.gz
test -s /usr/share/upkeep/monitoring/alerts.yaml
timeout 5 upkeep learn --browser | grep http://127.0.0.1
bash -c 'source /usr/share/bash-completion/completions/upkeep && complete -p upkeep'
upkeep __complete --data-d | grep -e --data-dir

unit=/usr/lib/systemd/system/upkeep.service
if command -v systemd-analyze; then
	systemd-analyze verify --man=no $unit 2>&1 | tee verified
	refute grep upkeep.service verified
else
	echo "systemd is not installed: the unit is not verified"
fi

# Do what systemd does for the unit: create its state directory and run its command as its user.
install -d -m 700 -o upkeep -g upkeep /var/lib/upkeep
setpriv --reuid upkeep --regid upkeep --clear-groups $(sed -n 's/^ExecStart=//p' $unit) > log 2>&1 &
member=$!
until upkeepctl endpoint health; do
	kill -0 $member || { cat log; exit 1; }
	sleep 1
done
upkeepctl put greeting hello
test "$(upkeepctl get greeting --print-value-only)" = hello
upkeepctl snapshot save backup.db
upkeepctl snapshot status backup.db -w table
kill $member
wait $member || test $? = 143 # ended by SIGTERM
test -e /var/lib/upkeep/member/snap/db

# Removing the package keeps the data and the configuration.
dpkg --remove upkeep
refute test -e /usr/bin/upkeep
test -e /etc/upkeep/upkeep.yaml
test -e /var/lib/upkeep/member/snap/db
JOB
chroot root sh /tmp/job.sh
