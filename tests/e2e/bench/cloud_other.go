//go:build !linux

package main

import "errors"

type cloudLimits struct{}

func newCloudLimits(string, int64) (cloudLimits, error) { return cloudLimits{}, errors.ErrUnsupported }

func (cloudLimits) wrapper() []string { return nil }

func (cloudLimits) remove() {}

func evict(string) error { return errors.ErrUnsupported }
