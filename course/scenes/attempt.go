package scenes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
)

// attempt is one try at recording a script. Its methods return no errors, so that a script reads like its story. Instead, they end the attempt
// by a panic with a failure, which script.try recovers.
type attempt struct {
	Scene
	ctx     context.Context
	script  script
	dir     string // contains the data of its clusters
	cluster *localcluster.Cluster
	conns   []*grpc.ClientConn // to m1, m2, …
	further []*grpc.ClientConn // see dial
	// next is the cue of the next sentence.
	next cue
	// seen is the time of the event that the story has reached, in milliseconds of the recording.
	seen float64
	// candidacies counts how often the story has told that a member became a candidate.
	candidacies int
	// shown is the state that the next frame starts from.
	shown frame
}

type failure struct{ error }

// longestAttempt ends an attempt that waits for a response that never comes.
const longestAttempt = 5 * time.Minute

// try plays the script on a new cluster, whose time passes only for commands and requests.
func (s script) try(ctx context.Context, parent string) (scene Scene, err error) {
	dir, err := os.MkdirTemp(parent, s.name)
	if err != nil {
		return Scene{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(longestAttempt, cancel).Stop() // a deadline would reach the members, and run out in their virtual time
	t := &attempt{ctx: ctx, script: s, dir: dir, Scene: Scene{story: story{Name: s.name, Title: s.title, About: s.about}}}
	defer func() {
		cancel()
		err = errors.Join(err, t.stop(), os.RemoveAll(dir))
	}()
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = fmt.Errorf("step %d: %w", len(t.story.Steps)+1, p.error)
		default:
			panic(p)
		}
		if t.hasOtherElection() {
			err = errors.Join(errChance, err)
		}
	}()
	t.start(engine.Settings{})
	s.play(t)
	return t.Scene, nil
}

// start continues the attempt on a new cluster. It adds the settings of the script to the given ones.
func (t *attempt) start(s engine.Settings) {
	t.check(t.stop())
	var err error
	s.DataDir, err = os.MkdirTemp(t.dir, "cluster")
	t.check(err)
	s.Configure = t.script.configure
	if s.Configure == nil {
		s.Configure = func(*config.Config) {} // flags would change the IDs in the recordings
	}
	s.BeginAtOnce = true // after one more heartbeat, the leader in lostWrite would check its quorum only after a follower has campaigned
	plan := localcluster.Plan{Members: t.script.members}
	t.cluster, err = localcluster.StartVirtual(localcluster.Config{Plan: plan, Engine: s})
	t.check(err)
	for _, m := range t.cluster.List() {
		conn, err := m.Dial()
		t.check(err)
		t.conns = append(t.conns, conn)
	}
}

// dial returns a further connection to m1. It is closed with the cluster.
func (t *attempt) dial(option grpc.DialOption) *grpc.ClientConn {
	address := strings.TrimPrefix(t.cluster.Endpoints()[0], "http://")
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()), option)
	t.check(err)
	t.further = append(t.further, conn)
	return conn
}

// roundTrip makes a call that a member always answers at once. Afterwards, both sides have received what the other one sent before.
func (t *attempt) roundTrip(conn *grpc.ClientConn) {
	_, err := pb.NewClusterClient(conn).MemberList(t.ctx, &pb.MemberListRequest{})
	t.check(err)
}

// stop ends the cluster, if there is one.
func (t *attempt) stop() (err error) {
	for _, conn := range slices.Concat(t.conns, t.further) {
		conn.Close()
	}
	if t.cluster != nil {
		err = t.cluster.Close()
	}
	t.cluster, t.conns, t.further = nil, nil, nil
	return err
}

// check ends the attempt if err is not nil.
func (t *attempt) check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// expect ends the attempt unless the cluster has behaved as the story says.
func (t *attempt) expect(holds bool, format string, args ...any) {
	if !holds {
		t.check(fmt.Errorf(format, args...))
	}
}

// byChance discards the attempt unless raft's random timeouts have had the result that the story needs.
func (t *attempt) byChance(holds bool) {
	if !holds {
		t.check(errChance)
	}
}

// do executes a command of the cluster, such as "kill 1".
func (t *attempt) do(line string) {
	_, err := t.cluster.Command(t.ctx, line)
	t.check(err)
}

func (t *attempt) add(s step) {
	t.story.Steps = append(t.story.Steps, s)
	t.footage.Cues = append(t.footage.Cues, t.next)
	t.next.From = t.next.Until
}

// say adds a sentence about the moment that the story has reached.
func (t *attempt) say(text string) { t.add(step{Text: text}) }

// ask adds the question of the scene.
func (t *attempt) ask(question string, choices ...string) {
	t.add(step{Text: question, Choices: choices})
}

// answer ends the scene with the right choice and its explanation.
func (t *attempt) answer(right, why string) {
	asked := slices.ContainsFunc(t.story.Steps, func(s step) bool { return slices.Contains(s.Choices, right) })
	t.expect(asked, "the answer %q is not among the choices", right)
	t.add(step{Text: why, Right: right})
}
