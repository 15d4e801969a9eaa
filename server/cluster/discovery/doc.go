// Package discovery finds the founding members of a cluster. Members that are started without --initial-cluster use it.
//
// # Discovery through another cluster
//
// Three members need to find each other. The operator chooses a token, and writes the number of members to any running cluster, of etcd or
// Upkeep:
//
//	etcdctl put /_etcd/registry/my-token/_config/size 3
//
// Each of the three registers itself under its member ID, which is derived from its peer URLs and the token:
//
//	/_etcd/registry/my-token/members/e8fe4793a84ed35c   m0=http://10.0.0.1:2380
//
// It then waits until three members have registered. The founding members are the first three in order of registration, so all of them
// create the same cluster. A later member gets ErrFull. A member that is restarted while it waits can register again, because its key is the
// same.
//
// Keys and values are those of etcd, so members of Upkeep can use a cluster of etcd for discovery, and vice versa. But members of etcd and
// Upkeep cannot found a cluster together, because their protocols between members differ.
//
// # Discovery through DNS
//
//	_etcd-server-ssl._tcp.example.com.  SRV 0 0 2380 a.example.com.   founder at https://a.example.com:2380
//	_etcd-server._tcp.example.com.      SRV 0 0 2380 b.example.com.   founder at http://b.example.com:2380
//
// The records do not contain the names of members. A member finds its own records by comparing them with its advertised peer URLs: first as
// text, then by the addresses that the hosts resolve to. It calls the others 0, 1, 2 and so on. Names are not part of the identity of a
// cluster, so members may use different names for each other until all have published their own.
package discovery
