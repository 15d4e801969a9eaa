package vfs

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
)

func TestRefusalHidesNoErrorOfTheDisk(t *testing.T) {
	if !IsRefused(errors.Join(fs.ErrPermission, errors.ErrUnsupported)) {
		t.Error("two refusals count as a failure")
	}
	if IsRefused(errors.Join(fs.ErrPermission, syscall.EIO)) {
		t.Error("an error of the disk counts as a refusal")
	}
}
