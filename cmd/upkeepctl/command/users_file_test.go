package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestChangesThatTheUsersFileUndoes(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"users": "{root: {password-file: secret}, shop: {password-file: secret, write: [/shop/]}}", "secret": "old",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Configure(func(cfg *config.Config) {
			cfg.UsersFile, cfg.BcryptCost = filepath.Join(dir, "users"), 4
		}))
		n := &network{t: t, host: c.Network().Host("127.0.9.9"), input: "new\n"}
		expect := func(warns bool, login string, lines ...string) {
			for _, line := range lines {
				code, _, errOut := n.run(line, "--endpoints", c.Leader().ClientURL(), "--user", login)
				if code != exitOK || strings.Contains(errOut, "--users-file") != warns {
					t.Errorf("%s exits with %d, and prints %q", line, code, errOut)
				}
			}
		}
		expect(false, "root:old",
			"user add anna:old", "user passwd anna --interactive=false", "user grant-role anna users-file:shop",
			"user revoke-role anna users-file:shop", "user delete anna", "role add own", "role delete own")
		expect(true, "root:old",
			"role grant-permission users-file:shop read k", "role revoke-permission users-file:shop /shop/ --prefix",
			"user revoke-role shop users-file:shop", "role delete users-file:shop")
		expect(false, "root:old",
			"user passwd shop --interactive=false", "user delete shop", "user passwd root --interactive=false")
		expect(true, "root:new", "auth disable")
	})
}
