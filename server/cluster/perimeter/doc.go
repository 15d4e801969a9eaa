// Package perimeter decides which machines may use the ports of a member.
//
// A member with --join listens on all interfaces, although its operator has not asked for that. So until the operator
// has chosen who may connect, it serves only the cluster's own machines:
//
//	port      is open to all machines if
//	clients   authentication is enabled, certificates are required, or --listen-client-urls is set
//	peers     every peer URL requires a certificate
//
// A member with --in-container has the same rule for clients.
//
// Without --join, the operator has chosen the addresses. But the peer port asks for no password, so it is guarded in
// the same way while authentication is enabled, and all members have published that they confirm their calls.
//
// The own machines are this one, those in --join or --initial-cluster, those of the members, and those from which a
// member has proved the secret of --join-token-file. A peer at any other address is served if the process at one of the
// cluster's peer URLs confirms the call (dialback.go). For example, with --join m1,m2,m3:
//
//	10.0.0.2    is served: the name m2 has this address
//	10.0.0.33   is served if m3 confirms the call: m3 has a second address, or is behind a NAT
//	10.0.0.4    is refused, until `member add` lists it, or until it joins with the secret
//
// Any machine may ask for the health of a member, and on the peer port for its IDs and URLs, because this is how two
// clusters notice each other.
//
// An address is weak evidence: it admits all users of a machine, and everything behind a NAT. But it needs no secret,
// so the safe cluster is the one that is easiest to start. A required token would add a step to every installation.
package perimeter
