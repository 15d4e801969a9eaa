package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// local measures the time from the start of upkeep local with three processes to the first put. For etcd, the second
// server starts three members of etcd.
func (b *bench) local(ctx context.Context) error {
	if !b.servers[1].ours {
		return errors.New("the row local needs Upkeep as the second server")
	}
	return b.turns(func(_ int, server contender) error {
		dir, err := os.MkdirTemp(b.dir, server.name)
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		port, err := freeLocalPorts()
		if err != nil {
			return err
		}
		command := []string{server.command[0], "local", "--data-dir", dir, "--base-port", strconv.Itoa(port)}
		if !server.ours {
			program := server.command[0]
			command[0] = b.servers[1].command[0]
			command = append(command, "--etcd", "1="+program, "--etcd", "2="+program, "--etcd", "3="+program)
		}
		for _, data := range []string{"new", "existing"} {
			took, err := untilFirstPut(ctx, command, "127.0.0.1:"+strconv.Itoa(port))
			if err != nil {
				return err
			}
			b.record(server, "upkeep local, 3 processes, "+data+" data", "time to first put ms", float64(took.Microseconds())/1000)
		}
		return nil
	})
}

// untilFirstPut runs upkeep local, and returns the time until the member at address has answered a put. Then it kills the
// members, because three members of etcd take seven seconds to stop together.
func untilFirstPut(ctx context.Context, command []string, address string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cmd := normalPriority(context.Background(), command[0], command[1:]...)
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = &output
	input, err := cmd.StdinPipe()
	if err != nil {
		return 0, err
	}
	start := time.Now()
	process, err := subprocess.Start(cmd)
	if err != nil {
		return 0, err
	}
	for err = putOnce(ctx, address); err != nil && routine.Sleep(ctx, 2*time.Millisecond) == nil; {
		err = putOnce(ctx, address)
	}
	took := time.Since(start)
	_ = routine.Sleep(ctx, 300*time.Millisecond)                   // all members commit their databases
	_, _ = io.WriteString(input, "kill 1\nkill 2\nkill 3\nquit\n") // this fails only if the process has ended
	endProcess(process)
	if err != nil {
		return 0, fmt.Errorf("no put on %s: %w\n%s", address, err, &output)
	}
	return took, nil
}

// putOnce uses a new client, for the reason that firstRead gives.
func putOnce(ctx context.Context, address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	conn.Close()
	client, err := dial(address)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Put(ctx, "first", "")
	return err
}

// freeLocalPorts returns a value for --base-port. It is below the ports that Linux gives to outgoing connections.
func freeLocalPorts() (int, error) {
	const needed = 23
	for port, free := 23000, 0; port < 32000; port++ {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			free = 0
			continue
		}
		l.Close()
		if free++; free == needed {
			return port - needed + 1, nil
		}
	}
	return 0, errors.New("no free ports for upkeep local")
}
