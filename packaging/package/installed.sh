#!/bin/sh
# Runs after an installation or an upgrade. It neither starts nor restarts the service, because the members of a cluster must be
# upgraded one at a time.
set -e
# The operator may have created the group or the user, for example to own the certificates. The unit needs both.
if ! getent group upkeep >/dev/null; then
	groupadd --system upkeep
fi
if ! getent passwd upkeep >/dev/null; then
	useradd --system --gid upkeep --home-dir /var/lib/upkeep --no-create-home --shell /usr/sbin/nologin upkeep
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
