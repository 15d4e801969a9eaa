// Package links connects member processes by links that can be cut, delayed and limited.
//
// It exports the released names of package internal/harness/links, which documents them.
package links

import (
	"net"

	"github.com/upkeep-kv/upkeep/internal/harness/links"
)

type Network = links.Network

func FromThisUser(c net.Conn) bool { return links.FromThisUser(c) }

func New() *Network { return links.New() }
