package command

import (
	"errors"
	"os"
	"os/exec"
	"time"
)

// job stands for a running command. A browser tab cannot start one.
type job struct{}

func startJob(*exec.Cmd) (*job, error) { return nil, errors.ErrUnsupported }

func (*job) pass(os.Signal) {}

func (*job) end(time.Duration) {}
