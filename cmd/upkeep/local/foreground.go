package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/history"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
)

// runInForeground runs a cluster, and executes the lines on standard input.
func (o *options) runInForeground(ctx context.Context) error {
	screen := editor.New(os.Stdin, os.Stdout)
	if screen.Quitting = "stop the cluster"; o.Virtual {
		screen.Quitting += " and delete its data"
	}
	defer screen.Release()
	o.terminal = isTerminal(os.Stdout)
	o.atPrompt = screen.Edits()
	out, color := o.quiet(screen), o.useColor(o.terminal)
	return o.runForUser(ctx, out, color, func(ctx context.Context, i *instance, serves <-chan struct{}) error {
		p := newPrompt(i, o.Virtual, o.Dir, out, screen)
		if p.script || o.Virtual {
			select {
			case <-serves:
			case <-time.After(slowStart): // the commands may repair the cluster
			case <-ctx.Done():
			}
		}
		return p.play(ctx)
	})
}

func (i *instance) consoleURL() string { return i.console }

func (i *instance) command(ctx context.Context, words []string, login fleet.Login) error {
	i.Offer(login)
	user := localcluster.Caller{Origin: localcluster.AtPrompt, Dir: absolute("."), Terminal: i.w.terminal}
	_, err := i.Execute(ctx, words, user)
	return err
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// attendant accompanies a running cluster, which stops when it returns. serves is closed after the banner.
type attendant func(ctx context.Context, i *instance, serves <-chan struct{}) error

// runForUser runs a cluster with a console and a banner.
func (o *options) runForUser(ctx context.Context, out *quietOutput, color bool, attend attendant) error {
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	defer out.giveUp()
	return o.withWorkspace(ctx, out.out, func(w *workspace) error {
		w.quit, w.config.Out, w.config.Palette.On = quit, out, color
		if o.mode != "start" {
			w.config.ExpectReport = out.expectReport
			w.config.Engine.Report = func(r history.Report) {
				if ctx.Err() == nil {
					out.report(r, r.Frequent && o.demo)
				}
			}
		}
		page, err := w.openConsole()
		if err != nil {
			return err
		}
		defer page.stop()
		i, err := w.launch(w.config, page.address())
		if err != nil {
			return err
		}
		page.start(i.Console())
		serves, started := make(chan struct{}), make(chan error, 1)
		go func() {
			defer close(started)
			if err := i.awaitStart(ctx); err == nil {
				fmt.Fprintln(out, i.banner(ctx, w.config.Palette))
				close(serves)
			} else if ctx.Err() == nil {
				started <- i.explain(err)
				quit()
			}
		}()
		err = attend(ctx, i, serves)
		if quit(); o.Virtual {
			out.mute() // each member warns that it has lost the others
		}
		return errors.Join(err, <-started, i.stop())
	})
}

// awaitStart waits until the cluster serves clients. In the background, where nobody sees that members wait for one
// that has exited, it gives up after a while, or at once if the command line asks for etcd.
func (i *instance) awaitStart(ctx context.Context) error {
	if exit := i.AwaitAll(ctx); exit != nil && i.w.mode == "start" {
		if len(i.w.Programs) > 0 {
			return exit
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, 2*i.w.patience, exit)
		defer cancel()
	}
	return i.Await(ctx)
}

// explain adds the flags to the error of a start, if the user has not typed them.
func (i *instance) explain(err error) error {
	if flags := i.Plan().Flags; len(flags) > 0 && !i.w.given["--"] {
		return withLastFlags(err, flags)
	}
	return err
}
