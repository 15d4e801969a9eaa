package server

import (
	"errors"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/api/endpoints"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/config"
)

// CheckFiles reads the files that a configuration names, as a member does, and returns the errors of all. It writes
// nothing. The certificates for discovery are left out, because a member with data never reads them.
func CheckFiles(cfg *config.Config) error {
	var certificates endpoints.Certificates
	_, tokenErr := settings{Config: cfg}.parseTokens()
	_, secretErr := joining.ReadSecret(cfg.JoinTokenFile)
	files := lifetime.Files{Config: cfg, Certificates: &certificates}
	return errors.Join(append(files.Check(), certificates.Open(cfg, zap.NewNop()), tokenErr, secretErr)...)
}
