// This part of the package names the process that uses a port. This improves the error for a listener that cannot be opened:
//
//	l, err := net.Listen("tcp", "127.0.0.1:2379")
//	if err != nil {
//		return portuse.Explain(err, "127.0.0.1:2379")
//	}
//
// The error is "port 2379 is in use by process 4711 (etcd --name m1)".

package tcpport
