package kubernetes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

// resolve returns the addresses of SERVICE.NAMESPACE.svc.cluster.local, or of one pod below this name.
func (p *plane) resolve(name string) (addresses []string) {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	for _, slice := range p.endpoints.all() {
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + slice.Metadata.Namespace + ".svc.cluster.local"
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready && (name == service || name == e.Hostname+"."+service) {
				addresses = append(addresses, e.Addresses...)
			}
		}
	}
	return addresses
}

// dial connects a client of the test to a pod, or to any ready pod of a Service.
func (p *plane) dial(ctx context.Context, target string) (net.Conn, error) {
	return p.dialFrom(ctx, p.space, target)
}

func (p *plane) dialFrom(ctx context.Context, from *netns.Namespace, target string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return nil, err
	}
	addresses := p.resolve(host)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	return from.Dial(ctx, net.JoinHostPort(addresses[rand.IntN(len(addresses))], port))
}

// serveDNS answers the queries of pods until the test ends.
func (p *plane) serveDNS() {
	var conn net.PacketConn
	var err error
	p.space.Inside(func() { conn, err = net.ListenPacket("udp4", gateway+":53") })
	must(p.t, err)
	context.AfterFunc(p.ctx, func() { conn.Close() })
	p.running.Go(func() {
		for buffer := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if query.Unpack(buffer[:n]) != nil || len(query.Questions) != 1 {
				continue
			}
			if packet, err := p.answer(query).Pack(); err == nil {
				_, _ = conn.WriteTo(packet, from) // the pod may be gone
			}
		}
	})
}

func (p *plane) answer(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	m := &dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
	addresses := p.resolve(question.Name.String())
	if len(addresses) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	if question.Type != dnsmessage.TypeA {
		return m
	}
	for _, a := range addresses {
		m.Answers = append(m.Answers, dnsmessage.Resource{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: netip.MustParseAddr(a).As4()},
		})
	}
	return m
}
