package local

import (
	"context"
	"net"
	"os"
	"runtime/debug"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/server/config"
)

func (c *Cluster) leadVirtual(ctx context.Context, s Settings, specs []spec) error {
	debug.SetGCPercent(gcPercent)
	environ := withoutSettings(os.Environ())
	args := map[string][]string{}
	for _, s := range specs {
		args[s.name] = s.args
		if _, err := config.Parse(s.args, environ); err != nil {
			return err
		}
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := c.openConsole(s.Console, findCtl(self)); err != nil {
		return err
	}
	o, out := s.options(specs[0].clientPort), lineWriter(&c.output)
	members, err := engine.Start(engine.Settings{
		Members: s.Founders, Speed: 1, DataDir: s.DataDir, Logger: virtualLogger(out, palette{}),
		Listen: func(number int) (net.Listener, error) { return net.Listen("tcp", o.spec(number).clientAddress()) },
		Configure: func(cfg *config.Config) {
			its, known := args[cfg.Name]
			if !known {
				its = specs[0].args
			}
			if flags, err := config.Parse(append(its[:len(its):len(its)], c.flagsFor(cfg.Name)...), environ); err == nil {
				engine.UseFlags(cfg, flags)
			}
		},
	})
	if err != nil {
		if c.console != nil {
			c.console.listener.Close()
		}
		return err
	}
	c.Cluster, c.close = members, func() {
		if c.console != nil {
			c.console.stop()
		}
		_ = members.Close() // the data is deleted anyway
	}
	if c.console != nil {
		c.console.start(virtualPlayer{members, out})
	}
	if err := c.refresh(ctx); err != nil {
		c.Close()
		return err
	}
	return nil
}
