package local

import (
	"crypto/tls"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

// takeCertificate lets the client ports of a temporary cluster present the certificate in the members' flags. The
// members themselves do without TLS, because this certificate need not be valid for their connections to each other.
func (w *workspace) takeCertificate(environ []string) error {
	cfg, err := w.Parse(1, environ)
	if err != nil || !cfg.ClientTLS.HasPair() || w.TLS || !w.forProgram() || w.usesDataDir() {
		return nil // CheckFlags reports invalid flags
	}
	w.config.Flags = append(slices.Clip(w.Flags),
		"--cert-file=", "--key-file=", "--trusted-ca-file=", "--client-crl-file=", "--client-cert-auth=false")
	w.config.Engine.PortTLS, err = portTLS(cfg)
	return err
}

// portTLS returns the configuration with which a member accepts clients.
func portTLS(cfg *config.Config) (*tls.Config, error) {
	keys, err := tlsconfig.Open(tlsconfig.Client, cfg.ClientTLS, cfg.TLS, zap.NewNop())
	if err != nil {
		return nil, err
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (c *tls.Config, err error) {
		if c = keys.Server(); c.GetConfigForClient != nil {
			if c, err = c.GetConfigForClient(hello); err != nil {
				return nil, err
			}
		}
		c.NextProtos = []string{"http/1.1", "h2"} // a member without TLS takes all of HTTP/2 for gRPC
		return c, nil
	}}, nil
}
