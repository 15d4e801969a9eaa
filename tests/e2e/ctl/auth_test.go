package ctl

import (
	"slices"
	"testing"
)

func TestUsersAndRoles(t *testing.T) {
	t.Parallel()
	asked := func(stdin string, lines ...string) []step {
		var steps []step
		for _, line := range lines {
			steps = append(steps, step{args: line, stdin: stdin})
		}
		return steps
	}
	compareHistories(t, slices.Concat(
		lines(`user add`, `user add a b`, `user add ann:pw`, `user add ann:pw`, `user add bob --new-user-password pw`, `user add carl --no-password`,
			`user add :x`, `user add dora`, `user add dora -w json`, `user add dora:x -w json`, `user add dora2:x -w fields`, `user add dora3:x -w table`,
			`user add dora4:x -w protobuf`, `user add dora5:x -w bogus`, `user add x1:y --no-password`, `user add x2:y --new-user-password z`,
			`user add x3:`, `user add x4 --interactive=false`, `user add ''`, `user add e:f:g`),
		asked("x\ny\n", `user add z1`), asked("x\nx\n", `user add z2`, `user passwd ann`, `user passwd nobody`), asked("x\n", `user add z3 --interactive=false`,
			`user add z4`, `user passwd ann --interactive=false -w json`, `user passwd ann --interactive=false -w fields`),
		lines(`user get`, `user get a b`, `user get nobody`, `user get ann --detail`, `user list x`),
		formats(`user get ann`, `user list`, `user passwd ann --interactive=false`),
		lines(`user passwd`, `user passwd nobody --interactive=false`, `user passwd a b`, `user passwd ann`),
		lines(`role add`, `role add r`, `role add r`, `role add ''`, `role add r2 -w json`, `role add r3 -w fields`, `role add r4 -w table`,
			`role add r5 -w protobuf`, `role list foo`, `role get`, `role get nope`, `role get r`),
		formats(`role list`),
		lines(`role grant-permission`, `role grant-permission r`, `role grant-permission r bogus a`, `role grant-permission r read`,
			`role grant-permission r read a b`, `role grant-permission r read a`, `role grant-permission r write a b`,
			`role grant-permission r readwrite foo --prefix`, `role grant-permission r readwrite foo --from-key`,
			`role grant-permission r readwrite '' --prefix`, `role grant-permission r READ '' --from-key`, `role grant-permission r read ''`,
			`role grant-permission r read a b --prefix`, `role grant-permission r read a b --from-key`, `role grant-permission r read b a`,
			`role grant-permission nope read b`, `role grant-permission r read b --prefix --from-key`, `role grant-permission r Write w --prefix`,
			`role grant-permission r bogus b --prefix --from-key`, `role gr r read k`),
		formats(`role grant-permission r read w z`, `role get r`),
		[]step{{args: "role grant-permission r write 'k\xff' 'l\xff'"}, {args: `role get r`}, {args: `role get r -w fields`}},
		lines(`role revoke-permission`, `role revoke-permission r`, `role revoke-permission r a`, `role revoke-permission r a`, `role revoke-permission r a b`,
			`role revoke-permission r a c`, `role revoke-permission r foo --prefix`, `role revoke-permission r foo --from-key`,
			`role revoke-permission r '' --prefix`, `role revoke-permission r '' --from-key`, `role revoke-permission r w z -w json`,
			`role revoke-permission r w --prefix -w fields`, `role revoke-permission r q r --prefix`, `role revoke-permission r q --prefix --from-key`,
			`role revoke-permission nope q`, `role revoke-permission r ''`, `role get r`),
		lines(`user grant-role`, `user grant-role ann`, `user grant-role ann nope`, `user grant-role nobody r`, `user grant-role ann r`, `user grant-role ann r`,
			`user grant-role ann r2 -w json`, `user grant-role ann r3 -w fields`, `user grant-role ann r4 -w table`),
		formats(`user get ann`, `user get ann --detail`),
		lines(`user revoke-role`, `user revoke-role ann`, `user revoke-role ann r`, `user revoke-role ann r`, `user revoke-role ann r2 -w json`,
			`user revoke-role ann r3 -w fields`, `user delete`, `user delete nobody`, `user delete carl`, `user delete dora -w json`,
			`user delete dora2 -w fields`, `user delete dora3 -w table`, `role delete`, `role delete r`, `role delete nope`, `role delete r3 -w json`,
			`role delete r4 -w fields`, `user list`, `role list`),
		usages(`user add --foo`, `role get r --foo`, `auth enable --foo`),
	))
}

// TestAuthentication runs every kind of command without a user, as a user with few permissions, and as root.
func TestAuthentication(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	t.Parallel()
	script := slices.Concat(
		formats(`auth status`, `auth disable`),
		lines(`auth enable x`, `auth disable x`, `auth status x`, `auth enable`, `--user root:x auth status`, `--user ann:x get a`,
			`user add root:rpw`, `user add ann:apw`, `role add r`, `role grant-permission r readwrite a b`, `user grant-role ann r`,
			`auth enable -w json`, `auth enable`, `lease list`, `--user ann:apw lease list`),
	)
	for _, user := range []string{``, `--user ann:apw `, `--user root:rpw `} {
		for _, line := range []string{
			`auth status`, `get a`, `get z`, `get a b`, `get a --prefix`, `put a 1`, `put z 1`, `del a`, `del z`, `del a c --range`, `compaction 2`,
			`user list`, `user get ann`, `user get ann --detail`, `user get root`, `role list`, `role get r`, `role get root`, `role add r`, `user add bob:x`,
			`user grant-role ann nope`, `member list`, `endpoint health`, `endpoint hashkv --rev 2`, `alarm list`, `alarm disarm`,
			`lease revoke 77`, `lease timetolive 77`, `lease keep-alive 77 --once`, `downgrade validate 3.6`, `downgrade cancel`, `move-leader 1`,
			`defrag`, `snapshot save $DIR/db`, `watch z`, `lock z/l true`, `lock a/l true`, `elect z/e p`, `check perf --prefix z`,
		} {
			st := step{args: user + line}
			if line == `watch z` && user == `--user root:rpw ` {
				continue // root may watch z, so this command would run forever
			}
			if line == `elect z/e p` && user == `--user root:rpw ` || line == `check perf --prefix z` && user == `--user root:rpw ` {
				continue
			}
			script = append(script, st)
		}
	}
	for _, user := range []string{`--user ann --password apw `, `--user ann:bad `, `--user nobody:x `} {
		script = append(script, lines(user+`auth status`, user+`get a`, user+`put z 1`, user+`endpoint health`, user+`endpoint status -w bogus`,
			user+`snapshot save $DIR/db`, user+`lease keep-alive 77`, user+`watch z`, user+`lock z/l true`)...)
	}
	script = append(script,
		step{args: `--user ann get a`, stdin: "apw\n"}, step{args: `--user ann get a`, stdin: "bad\n"}, step{args: `--user ann get a`},
		step{args: `get a`, env: []string{"ETCDCTL_USER=ann:apw"}}, step{args: `get a`, env: []string{"ETCDCTL_USER=ann", "ETCDCTL_PASSWORD=apw"}},
		step{args: `--user ann:apw auth disable`}, step{args: `--user root:rpw user delete root`}, step{args: `--user root:rpw role delete root`},
		step{args: `--user root:rpw user revoke-role root root`}, step{args: `--user root:rpw auth disable`}, step{args: `get a`})
	compareHistories(t, script)
}
