package learn

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// interrupted is the exit code after Ctrl-C, as in shells.
const interrupted = 130

// learn runs the lab and returns the exit code.
func (o *options) learn() (code int, err error) {
	if !o.rescue {
		o.lab = firstLabOf(o.lab)
	}
	l, number, err := o.open()
	if err != nil {
		return 1, err
	}
	if o.check {
		fmt.Printf("%s: %d steps, no mistakes found\n", o.lab, len(l.Steps))
		return 0, nil
	}
	if l.Mission() && !o.yes && runtime.GOOS == "windows" {
		return 1, errors.New("a mission needs a Unix shell; run it in WSL, or in the playground: upkeep learn --browser")
	}
	t := &terminal{out: os.Stdout, style: styleOf(os.Stdout), piped: !term.IsTerminal(int(os.Stdin.Fd()))}
	ctx, quit := untilSignal(t)
	defer quit()
	t.introduce(l, number)
	t.page.again = make(chan struct{}, 1)
	defer func() {
		if t.cluster != nil {
			err = errors.Join(err, t.cluster.close())
		}
	}()
	if err = o.start(ctx, t, l, number, lab.Repeat{}); ctx.Err() != nil {
		return interrupted, err
	}
	if err != nil {
		return 1, err
	}
	begin, finished := time.Now(), true
	switch {
	case o.yes:
		err = t.play(ctx, nil)
	case l.Mission():
		finished, err = t.rescue(ctx)
	default:
		t.openEditor()
		defer t.editor.Release()
		for finished, err = t.run(ctx); errors.Is(err, errAgain); {
			if err = o.repeat(ctx, t, l, number); err == nil {
				finished, err = t.run(ctx)
			}
		}
	}
	switch {
	case ctx.Err() != nil || errors.Is(err, editor.ErrQuit):
		t.say("")
		return interrupted, nil
	case err != nil || !finished:
		return 1, err
	}
	score := t.session.Score()
	if o.report != "" {
		if err := o.record(l, score, begin).appendTo(o.report); err != nil {
			return 1, err
		}
	}
	t.conclude(t.session.State())
	if score.Skipped > 0 && !o.yes { // which solves a mission by skipping it
		code = 1
	}
	if l.Mission() {
		t.suggestNext("rescue/" + o.lab)
		return code, nil
	}
	if score.Skipped > 0 {
		t.say("\n%d question(s) skipped, so the lab is not done yet.", score.Skipped)
	}
	if !o.yes {
		t.explore(ctx)
	}
	t.suggestNext("lab/" + strconv.Itoa(number))
	return code, nil
}

// start starts the cluster and the session of t, takes the session to a step, and prints how to reach both from another
// terminal and from a browser.
func (o *options) start(ctx context.Context, t *terminal, l *lab.Lab, number int, to lab.Repeat) error {
	found, err := findPrograms()
	if err != nil {
		return err
	}
	set := settings{program: o.etcd, etcd: o.etcd != "", processes: o.processes, basePort: o.basePort, programs: found}
	if !o.yes {
		set.page = &t.page
		set.pageAddress = t.page.address
	}
	c, err := startCluster(ctx, l, set)
	if err != nil {
		return err
	}
	session := lab.NewSession(l, number, c, set.etcd)
	session.Virtual, session.Source, session.Label = c.Virtual, sourceOf, lessons.Label(number)
	t.cluster, c.Window = c, os.Stdout
	t.session = session
	if to != (lab.Repeat{}) {
		if err := session.Replay(ctx, to); err != nil {
			return err
		}
	}
	hint := "Press Enter to continue, or type help. "
	if l.Mission() {
		hint = ""
	}
	t.say("%s", t.style.prose("The cluster is running. "+hint+"To use it from another terminal:", ""))
	t.say("export ETCDCTL_ENDPOINTS=%s", c.Endpoints())
	if !o.yes {
		t.page.serve(session)
		t.say("%s", t.style.prose("To see the cluster next to this text, open this page in a browser on this machine:", ""))
		t.say("%s", c.members.ConsoleAddress())
	}
	return nil
}

// untilSignal returns a context that ends with the first signal that should end the program. If a typed command is
// running, Ctrl-C ends only that command.
func untilSignal(t *terminal) (ctx context.Context, quit context.CancelFunc) {
	ctx, quit = context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		defer signal.Stop(signals)
		for s := range routine.Each(ctx, signals) {
			if s != syscall.SIGINT || !t.interrupt() {
				quit()
			}
		}
	}()
	return ctx, quit
}
