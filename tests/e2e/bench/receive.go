package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
)

// receiveCommand is the first argument that makes bench only receive a snapshot. An endpoint and a file name follow.
const receiveCommand = "receive-snapshot"

// priority is normalPriority or lowPriority.
type priority = func(ctx context.Context, name string, args ...string) *exec.Cmd

// receive receives a snapshot into a file, like an operator's tool. It uses a separate process, so that its memory
// allocations do not delay the measured requests. If processors are idle, it should have the lowest priority, since a
// receiver on another machine would not use those of this one.
func receive(ctx context.Context, command priority, endpoint, file string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	out, err := command(ctx, self, receiveCommand, endpoint, file).CombinedOutput()
	if err != nil {
		return fmt.Errorf("receiving a snapshot: %w: %s", err, out)
	}
	return nil
}

// receiveHere is the implementation of receiveCommand.
func receiveHere(ctx context.Context, endpoint, file string) error {
	client, err := dial(endpoint)
	if err != nil {
		return err
	}
	defer client.Close()
	snapshot, err := client.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer snapshot.Snapshot.Close()
	to, err := os.Create(file)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, snapshot.Snapshot)
	if err == nil && file != os.DevNull {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}
