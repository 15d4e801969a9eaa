// Package control serves the console of a cluster whose processes belong to this program.
//
// It exports the released names of package internal/harness/control, which documents them.
package control

import (
	"net"
	"net/http"

	"github.com/upkeep-kv/upkeep/internal/harness/control"
)

type (
	Cluster  = control.Cluster
	Config   = control.Config
	Holder   = control.Holder
	Member   = control.Member
	Observer = control.Observer
	Recorder = control.Recorder
)

const (
	StreamHeader = control.StreamHeader
	TokenHeader  = control.TokenHeader
)

func Address(l net.Listener, token string) string { return control.Address(l, token) }

func NewToken() string { return control.NewToken() }

func Refusal(r *http.Request) (code int, message string) { return control.Refusal(r) }
