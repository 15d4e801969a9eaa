// Package soak judges whether the resources of a member grow over time. tests/e2e/soak takes the samples.
package soak
