package local

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/logtext"
)

// gcPercent makes garbage collections rarer than by default, because the heap of a test is small, and the command
// `advance` allocates a lot.
const gcPercent = 400

// recordVariable names the directory for the recordings of failed tests.
const recordVariable = "UPKEEP_RECORD"

// runVirtual runs a cluster in virtual time, for a user or for the program that started this one.
func runVirtual(o *options) (err error) {
	debug.SetGCPercent(gcPercent)
	var remove func() error
	if o.dataDir, remove, err = virtualTempDir(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	settings, err := o.virtualSettings()
	if err != nil {
		return err
	}
	if o.explore {
		return o.runExplorer(settings)
	}
	if o.json {
		return o.serveInstances(settings)
	}
	return o.playVirtual(settings)
}

// virtualSettings returns the settings of a cluster, without its logger.
func (o *options) virtualSettings() (s engine.Settings, err error) {
	s = engine.Settings{Members: o.members, Speed: o.speed, StrictLeases: o.strictLeases, Seed: o.seed, From: o.source}
	forProgram := o.json || o.explore
	if forProgram {
		if dir := os.Getenv(recordVariable); dir != "" {
			s.RecordDir = absolute(dir)
		}
		if err := followExplorer(&s); err != nil {
			return s, err
		}
	}
	specs, environ := o.specs(), memberEnv(os.Environ(), o.members)
	if err := checkExtra(specs, environ); err != nil {
		return s, err
	}
	flags, err := config.Parse(specs[0].args, environ)
	if err != nil {
		return s, err
	}
	if flags.Tracing.Enabled {
		return s, errors.New("--enable-distributed-tracing is not possible in virtual time")
	}
	s.LikeEtcd = flags.Like == config.LikeEtcd
	s.Configure = func(c *config.Config) { engine.UseFlags(c, flags) }
	if o.tls {
		if s.ClientTLS, err = certificatesIn(o.dataDir).client(); err != nil {
			return s, err
		}
		s.MemberTLS = flags.ClientTLS
	}
	s.Listen = func(number int) (net.Listener, error) {
		if forProgram && !o.given["base-port"] {
			return net.Listen("tcp", "127.0.0.1:0")
		}
		return o.listenForClients(number)
	}
	return s, nil
}

// longestStop is how long the clusters may take to stop once standard input is closed.
const longestStop = 5 * time.Second

// serveInstances runs clusters until standard input is closed.
func (o *options) serveInstances(settings engine.Settings) error {
	ctx, cancel := untilSignal()
	defer cancel()
	o.untilUnneeded(func() {
		cancel()
		// End the program after longestStop at the latest. The command "advance" cannot be interrupted while its
		// cluster is busy, for example with elections that never succeed.
		time.AfterFunc(longestStop, func() {
			_ = os.RemoveAll(o.dataDir)
			os.Exit(1)
		})
	})
	settings.Logger = zap.NewNop()
	if o.logs {
		settings.Logger = virtualLogger(lineWriter(os.Stderr), palette{})
	}
	all := make([]instance, o.instances)
	errs := make([]error, o.instances)
	var starts, stops sync.WaitGroup
	for i := range all {
		starts.Go(func() { errs[i] = all[i].start(settings, filepath.Join(o.dataDir, strconv.Itoa(i+1))) })
	}
	starts.Wait()
	err := errors.Join(errs...)
	if err == nil && ctx.Err() != nil {
		err = errInputClosed
	}
	if err == nil {
		err = o.printInstances(all)
		<-ctx.Done()
	}
	for i := range all {
		stops.Go(func() { errs[i] = all[i].stop() })
	}
	stops.Wait()
	return errors.Join(append(errs, err)...)
}

func (o *options) printInstances(all []instance) error {
	out := make([]addresses, len(all))
	for i := range all {
		out[i] = addresses{Endpoints: all[i].cluster.Endpoints(), Control: all[i].api.url(), TLS: o.files()}
	}
	if o.given["instances"] {
		return json.NewEncoder(os.Stdout).Encode(map[string][]addresses{"instances": out})
	}
	return json.NewEncoder(os.Stdout).Encode(out[0])
}

// instance is a cluster with its control port.
type instance struct {
	cluster *engine.Cluster
	api     *httpServer
}

func (i *instance) start(settings engine.Settings, dir string) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	settings.DataDir = dir
	if i.cluster, err = engine.Start(settings); err != nil {
		return err
	}
	i.api, err = serveControl(i.cluster)
	return err
}

func (i *instance) stop() (err error) {
	if i.api != nil {
		i.api.stop()
	}
	if i.cluster != nil {
		err = i.cluster.Close()
	}
	return err
}

// playVirtual runs a cluster for a user at a terminal.
func (o *options) playVirtual(settings engine.Settings) error {
	ctx, cancel := untilSignal()
	defer cancel()
	screen, err := openConsole(os.Stdin, os.Stdout, words((*engine.Cluster)(nil).Supports), cancel)
	if err != nil {
		return err
	}
	defer screen.restore()
	p := palette{o.useColor(screen.color)}
	out := o.quiet(screen.out)
	defer out.giveUp()
	settings.Logger, settings.DataDir = virtualLogger(out, p), o.dataDir
	c, err := engine.Start(settings)
	if err != nil {
		return err
	}
	player := virtualPlayer{c, out}
	program, err := os.Executable()
	if err != nil {
		return errors.Join(err, c.Close())
	}
	var page *consoleServer
	if ctl := findCtl(program); o.consolePort >= 0 {
		var client *tls.Config
		if o.tls {
			client, err = certificatesIn(o.dataDir).console(settings.ClientTLS)
		}
		if err == nil {
			page, err = openConsoleServer(o.consolePort, ctl, client)
		}
		if err != nil {
			return errors.Join(err, c.Close())
		}
		page.start(player)
		defer page.stop()
	}
	player.say("%s", bannerText(p, o, o.specs(), findCtl(program), page.address()))
	if quit := (prompt{c, player, player.say, player.show}).play(ctx, screen.commands); !quit {
		<-ctx.Done() // without input, the cluster runs until a signal arrives
	}
	out.mute() // each member warns that it has lost the others
	return c.Close()
}

// virtualPlayer executes typed commands on a cluster in virtual time.
type virtualPlayer struct {
	cluster *engine.Cluster
	out     io.Writer
}

func (v virtualPlayer) say(format string, args ...any) { fmt.Fprintf(v.out, format+"\n", args...) }

// Command implements control.Cluster. It also prints the output in the terminal.
func (v virtualPlayer) Command(ctx context.Context, line string) (string, error) {
	return execute(ctx, line, v.cluster, v, v.show)
}

func (v virtualPlayer) show(_ verbs.Command, said string) { v.say("%s", said) }

// Members implements control.Cluster.
func (v virtualPlayer) Members(ctx context.Context) (out []control.Member, err error) {
	status, err := v.cluster.Status(ctx)
	for _, m := range status.Members {
		out = append(out, control.Member{
			Number: m.Number, Name: m.Name, State: m.State, Cut: m.Cut, ClientURL: m.ClientURL, PeerURL: m.PeerURL, DataDir: m.DataDir,
		})
	}
	return out, err
}

// Recording implements control.Recorder.
func (v virtualPlayer) Recording(ctx context.Context, after int) (any, error) {
	return v.cluster.Recording(ctx, after)
}

// Hold implements control.Holder.
func (v virtualPlayer) Hold(ctx context.Context, say func(string)) error {
	return v.cluster.Hold(ctx, func(text string) {
		v.say("%s", text)
		say(text)
	})
}

var (
	_ control.Cluster = virtualPlayer{}
	_ verbs.Cluster   = (*engine.Cluster)(nil)
)

// virtualLogger returns the logger of all members. It writes lines as `upkeep local` shows them, with the name of the member first.
func virtualLogger(out io.Writer, p palette) *zap.Logger {
	encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{
		LevelKey: "level", TimeKey: "ts", NameKey: "logger", MessageKey: "msg", EncodeLevel: zapcore.LowercaseLevelEncoder,
		EncodeTime: zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700"), EncodeDuration: zapcore.StringDurationEncoder,
	})
	return zap.New(zapcore.NewCore(encoder, zapcore.AddSync(memberLines{out, p}), zap.InfoLevel))
}

// memberLines shortens log lines.
type memberLines struct {
	out     io.Writer
	palette palette
}

func (m memberLines) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if strings.Contains(text, `"msg":"distributed tracing enabled"`) {
		// Omit this line, because it would confuse the user. Package engine has enabled tracing for its own purposes.
		return len(line), nil
	}
	prefix := ""
	if _, after, ok := strings.Cut(text, `"logger":"m`); ok {
		if number, err := strconv.Atoi(after[:len(after)-len(strings.TrimLeft(after, "0123456789"))]); err == nil {
			name := nameOfMember(number)
			prefix, text = m.palette.member(number, name)+" ", strings.Replace(text, `"logger":"`+name+`",`, "", 1)
		}
	}
	_, err := fmt.Fprintf(m.out, "%s%s\n", prefix, logtext.Short(m.palette.on, text))
	return len(line), err
}
