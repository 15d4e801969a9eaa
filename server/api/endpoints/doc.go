// Package endpoints opens the ports of a member, and runs the servers on them: gRPC and HTTP for clients, gRPC and some
// HTTP for peers, and HTTP for metrics. [Servers] decides when each of them begins to serve, and how calls end when the
// member stops.
//
// A member with
//
//	--listen-peer-urls    https://10.0.0.1:2380
//	--listen-client-urls  https://10.0.0.1:2379,http://127.0.0.1:2379
//
// goes through these steps. Package server prepares the data directory between the second and the third.
//
//	Certificates.Open      reads the certificate files; if one is unusable, the start fails here
//	Listeners.Open         opens the three ports; if one is in use, the start fails before anything is written
//	Certificates.SelfSign  creates the certificates for --auto-tls and --peer-auto-tls in the data directory
//	Listeners.Secure       starts accepting connections, with TLS on the first two ports
//
// Clients counts the connections to all ports except the peer ports. It limits them according to the number of file descriptors of the
// process.
//
// Each port serves gRPC and HTTP. Listeners provides a separate listener for each of the two.
package endpoints
