package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// runInForeground runs a cluster, and executes the lines on standard input.
func (o *options) runInForeground(ctx context.Context) error {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	screen := &screen{in: os.Stdin, out: os.Stdout}
	defer screen.restore()
	color := o.useColor(isTerminal(os.Stdout))
	return o.runForUser(ctx, o.quiet(screen), color, func(ctx context.Context, i *instance, serves <-chan struct{}) error {
		p := prompt{cluster: i.Cluster, out: i.w.config.Out, script: !isTerminal(os.Stdin)}
		lines := screen.read(words(o.Supports), interrupt)
		if p.script || o.Virtual {
			select {
			case <-serves:
			case <-time.After(slowStart): // the commands may repair the cluster
			case <-ctx.Done():
			}
		}
		return p.play(ctx, lines)
	})
}

// attendant accompanies a running cluster, which stops when it returns. serves is closed after the banner.
type attendant func(ctx context.Context, i *instance, serves <-chan struct{}) error

// runForUser runs a cluster with a console and a banner.
func (o *options) runForUser(ctx context.Context, out *quietOutput, color bool, attend attendant) error {
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	defer out.giveUp()
	return o.withWorkspace(ctx, out.out, func(w *workspace) error {
		w.quit, w.config.Out, w.config.Palette.On = quit, out, color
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
