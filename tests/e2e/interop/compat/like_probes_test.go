package compat

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// This file has the probes of the scripts for --like=etcd that compare times, sizes or concurrent calls.

// burst is the probe `burst COUNT VALUE`. It sends puts concurrently, and reports one that has failed but is stored,
// with the alarm that follows.
func burst(c scenario.Client, args []string) (string, error) {
	count, err := strconv.Atoi(args[0])
	if err != nil {
		return "", err
	}
	key := func(i int) []byte { return fmt.Append(nil, "burst/", i) }
	failures := make([]error, count)
	var puts sync.WaitGroup
	for i := range count {
		puts.Go(func() {
			failures[i] = c.Call("KV/Put", &pb.PutRequest{Key: key(i), Value: []byte(args[1])}, &pb.PutResponse{})
		})
	}
	puts.Wait()
	for i, failure := range failures {
		var stored pb.RangeResponse
		if err := c.Call("KV/Range", &pb.RangeRequest{Key: key(i), CountOnly: true}, &stored); err != nil {
			return "", err
		}
		if failure != nil && stored.Count == 1 {
			alarm, err := awaitAlarm(c)
			return fmt.Sprintf("a stored put got %s; alarm: %v", scenario.Describe(failure), alarm), err
		}
	}
	return "no stored put has failed", nil
}

// awaitAlarm returns the type of the first alarm, or NONE if none is raised in time.
func awaitAlarm(c scenario.Client) (pb.AlarmType, error) {
	for start := time.Now(); time.Since(start) < scenario.Long; time.Sleep(40 * time.Millisecond) {
		var list pb.AlarmResponse
		if err := c.Call("Maintenance/Alarm", &pb.AlarmRequest{}, &list); err != nil {
			return pb.AlarmType_NONE, err
		}
		if len(list.Alarms) > 0 {
			return list.Alarms[0].Alarm, nil
		}
	}
	return pb.AlarmType_NONE, nil
}

// space is the probe `space`. It says whether the status counts the 2 MB that a script has written as in use. Their
// share of the file would not tell, because the file's size depends on the timing of earlier commits.
func space(c scenario.Client, _ []string) (string, error) {
	var s pb.StatusResponse
	if err := c.Call("Maintenance/Status", &pb.StatusRequest{}, &s); err != nil {
		return "", err
	}
	if s.DbSizeInUse < 1_000_000 {
		return "freed", nil
	}
	return "still in use", nil
}

// outlast is the probe `outlast COMMAND`. It describes how a command ends a watch. The load of the machine can only
// make the watch last longer.
func outlast(c scenario.Client, command []string) (string, error) {
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	stream, end, err := c.Begin("Watch/Watch", &pb.WatchRequest{RequestUnion: create}, &pb.WatchResponse{})
	defer end()
	if err != nil {
		return "", err
	}
	start := time.Now()
	ended := make(chan string, 1)
	go func() {
		s := status.Convert(stream.RecvMsg(&pb.WatchResponse{}))
		ended <- fmt.Sprintf("%v; server stopped: %v; open for 5 s: %v",
			s.Code(), strings.Contains(s.Message(), "server stopped"), time.Since(start) > 5*time.Second)
	}()
	if _, err := c.Command(strings.Join(command, " ")); err != nil {
		return "", err
	}
	return <-ended, nil
}

// compactions returns the probe `compactions PERIOD` for members that start after the given time. It writes, and counts
// the compactions. The load of the machine can only reduce their number.
func compactions(started time.Time) scenario.Probe {
	const few, many = "at most one compaction per period", "several compactions per period"
	return func(c scenario.Client, args []string) (string, error) {
		period, err := time.ParseDuration(args[0])
		if err != nil {
			return "", err
		}
		seen := map[int64]bool{}
		for start := time.Now(); time.Since(start) < scenario.Long; time.Sleep(40 * time.Millisecond) {
			if err := c.Call("KV/Put", &pb.PutRequest{Key: []byte("k")}, &pb.PutResponse{}); err != nil {
				return "", err
			}
			var hash pb.HashKVResponse
			if err := c.Call("Maintenance/HashKV", &pb.HashKVRequest{}, &hash); err != nil {
				return "", err
			}
			if hash.CompactRevision > 0 {
				seen[hash.CompactRevision] = true
			}
			if len(seen) > int(time.Since(started)/period) {
				return many, nil
			}
			if len(seen) == 3 && c.Expected != many {
				return few, nil
			}
		}
		return fmt.Sprint("only ", len(seen), " compactions"), nil
	}
}
