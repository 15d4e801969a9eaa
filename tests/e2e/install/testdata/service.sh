# Uses the service as an operator would. Must be run on a machine with systemd.
refute() { if "$@"; then exit 1; fi; } # set -e ignores failures of commands negated with !
is() { test "$(systemctl show upkeep --property "$1" --value)" = "$2"; }
# Print the log if the script fails.
trap 'test $? = 0 || journalctl --unit upkeep --no-pager | tail -50' EXIT

dpkg --install upkeep.deb
refute systemctl is-active upkeep
systemctl enable --now upkeep # returns when the member is ready
upkeepctl put greeting hello
test "$(upkeepctl get greeting --print-value-only)" = hello
test "$(stat -c %U:%G:%a /var/lib/upkeep)" = upkeep:upkeep:700
journalctl --unit upkeep --no-pager | grep 'ready to serve client requests'

systemctl restart upkeep
test "$(upkeepctl get greeting --print-value-only)" = hello

# systemd restarts a member that was killed.
first=$(systemctl show upkeep --property MainPID --value)
kill -KILL "$first"
until is NRestarts 1 && is ActiveState active; do sleep 0.2; done
refute is MainPID "$first"
test "$(upkeepctl get greeting --print-value-only)" = hello

# Maintenance works in spite of the hardening options of the unit. A drop-in file makes a directory for backups writable.
install -d -o upkeep -g upkeep /srv/backups /etc/systemd/system/upkeep.service.d
printf '[Service]\nReadWritePaths=/srv/backups\n' > /etc/systemd/system/upkeep.service.d/override.conf
echo 'upkeep-backup-to: /srv/backups' >> /etc/upkeep/upkeep.yaml
systemctl daemon-reload
systemctl restart upkeep
upkeepctl defrag
upkeepctl snapshot save backup.db
upkeepctl backup run --full
upkeepctl put greeting "good night"
hash=$(upkeepctl snapshot status backup.db -w simple | cut -d, -f1)
upkeepctl restore --online backup.db --confirm "$hash"
test "$(upkeepctl get greeting --print-value-only)" = hello

systemctl stop upkeep
is Result success
is ActiveState inactive
refute upkeepctl endpoint health --command-timeout 1s

# The service still starts after root has changed its files with upkeepctl.
upkeepctl defrag --data-dir /var/lib/upkeep
systemctl start upkeep
systemctl stop upkeep
mv /var/lib/upkeep before
upkeepctl snapshot restore backup.db --data-dir /var/lib/upkeep
systemctl start upkeep
test "$(upkeepctl get greeting --print-value-only)" = hello

dpkg --remove upkeep
refute systemctl is-active upkeep
test -e /var/lib/upkeep/member/snap/db
