#!/bin/sh
# Tests scheduler.sh. It needs curl.
set -eu
. ./scheduler.sh

# The cluster ends when file descriptor 3 is closed, at the latest at the end of this script.
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT
mkfifo "$dir/in" "$dir/out"
${CLUSTER:-upkeep local --virtual --json} <"$dir/in" >"$dir/out" &
exec 3>"$dir/in"
read -r addresses <"$dir/out"
ETCDCTL_ENDPOINTS=$(echo "$addresses" | sed 's/.*"endpoints":\[\([^]]*\)\].*/\1/; s/"//g')
export ETCDCTL_ENDPOINTS ETCDCTL_DIAL_TIMEOUT=1m ETCDCTL_COMMAND_TIMEOUT=1m
control=$(echo "$addresses" | sed 's/.*"control":"\([^"]*\)".*/\1/')

post() { curl -sS --fail-with-body -X POST "$control$1"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

virtual=$(curl -sS "$control/status" | sed -n '/"time"/s/.*/yes/p')
if [ "$virtual" ]; then
	lead a || fail "a does not lead"
	! lead b || fail "a and b lead"
	post '/advance?by=2m' # a does not renew its lease
	lead b || fail "b does not lead after a crash of a"
	post /reset
fi

lead c || fail "c does not lead"
post /kill/1
post '/advance?until=leader'
! lead d || fail "c and d lead after the failure of a member"
lead c || fail "c does not lead after the failure of a member"
post /start/1

first=$(revision)
ctl put interval 10s
ctl put interval 20s
now=$(revision)
post /compact # returns when all members have compacted
value=$(next_value interval "$first") # 10s is no longer in the history
[ "$value" = 20s ] || fail "the interval is $value, not 20s"
ctl put interval 30s
value=$(next_value interval "$now")
[ "$value" = 30s ] || fail "the interval is $value, not 30s"
echo passed
