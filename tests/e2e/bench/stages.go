package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/google/pprof/profile"
)

// putStage is a part of the work for a put. functions matches the functions of both servers that do this work.
type putStage struct {
	name      string
	functions *regexp.Regexp
}

// stages are in the order in which they claim samples: a sample belongs to the first stage that has a function on its stack. The last
// one takes all that are left, which are mostly those of Go's scheduler.
var stages = []putStage{
	{"garbage collection", regexp.MustCompile(`^runtime\.(gcBgMarkWorker|gcAssistAlloc|bgsweep|bgscavenge)$`)},
	{"database commits", regexp.MustCompile(`backend\.\(\*pipeline\)\.run$|backend\.\(\*batchTxBuffered\)\.commit$`)},
	{"apply", regexp.MustCompile(`raftnode\.\(\*applier\)\.run$|etcdserver\.\(\*EtcdServer\)\.applyAll$`)},
	{"log", regexp.MustCompile(`raftnode\.\(\*appender\)\.run$|wal\.\(\*WAL\)\.Save$`)},
	{"raft loop", regexp.MustCompile(`raftnode\.\(\*loop\)\.run$|raft/v3\.\(\*node\)\.run$|etcdserver\.\(\*raftNode\)\.start|etcdserver\.\(\*EtcdServer\)\.run$`)},
	{"handler", regexp.MustCompile(`rpc\.\(\*interceptors\)\.unary$|^google\.golang\.org/grpc\.(NewServer\.)?chainUnary`)},
	{"transport", regexp.MustCompile(`/grpcserver\.|^google\.golang\.org/grpc`)},
	{"scheduler and other", regexp.MustCompile(``)},
}

// stageOf returns the index of the stage to which a sample belongs.
func stageOf(sample *profile.Sample) int {
	for i, s := range stages {
		for _, location := range sample.Location {
			if slices.ContainsFunc(location.Line, func(l profile.Line) bool { return s.functions.MatchString(l.Function.Name) }) {
				return i
			}
		}
	}
	return len(stages) - 1
}

// stagesOfPut divides the processor time of a put among its stages, in the proportions of a CPU profile. It uses the last number of
// --clients and of --connections.
func (b *bench) stagesOfPut(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error {
		server.command = append(slices.Clone(server.command), "--enable-pprof")
		c, err := startWarm(ctx, server, nil, b.dir, 1)
		if err != nil {
			return err
		}
		defer c.remove()
		loop := closedLoop{
			callers: b.clients[len(b.clients)-1], connections: b.connections[len(b.connections)-1],
			warmup: b.warmup, duration: b.duration, request: putOne(putKeys),
		}
		var recorded *profile.Profile
		profiled := make(chan error, 1)
		time.AfterFunc(b.warmup, func() {
			var err error
			recorded, err = cpuProfile(c.endpoints[0], b.duration)
			profiled <- err
		})
		result, err := loop.run(ctx, c)
		if err := errors.Join(err, <-profiled); err != nil {
			return err
		}
		counts, total := make([]int64, len(stages)), int64(0)
		for _, sample := range recorded.Sample {
			counts[stageOf(sample)] += sample.Value[0]
			total += sample.Value[0]
		}
		for i, s := range stages {
			micros := float64(result.cpu.Nanoseconds()) / 1000 * float64(counts[i]) / float64(max(total, 1))
			b.record(server, fmt.Sprintf("put, %s: %s", plural(loop.callers, "client"), s.name), metricCPU, micros)
		}
		return nil
	})
}

func cpuProfile(endpoint string, duration time.Duration) (*profile.Profile, error) {
	client := http.Client{Timeout: duration + time.Minute}
	response, err := client.Get(fmt.Sprintf("%s/debug/pprof/profile?seconds=%d", endpoint, max(duration/time.Second, 1)))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	recorded, err := profile.Parse(response.Body)
	if err != nil {
		return nil, fmt.Errorf("the CPU profile of %s (%s): %w", endpoint, response.Status, err)
	}
	return recorded, nil
}
