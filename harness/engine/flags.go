package engine

import "github.com/upkeep-kv/upkeep/server/config"

// UseFlags applies the user's flags to the configuration of a member in virtual time. It keeps the settings that package engine
// has made in c: the name, the directories, the addresses, the initial cluster, TLS and, unless the user has changed them, the heartbeats.
func UseFlags(c, flags *config.Config) {
	own := *c
	*c = *flags
	c.Name, c.DataDir, c.WALDir, c.OwnProcess = own.Name, own.DataDir, own.WALDir, own.OwnProcess
	c.ListenPeerURLs, c.ListenClientURLs, c.AdvertisePeerURLs = own.ListenPeerURLs, own.ListenClientURLs, own.AdvertisePeerURLs
	c.InitialCluster, c.InitialClusterState = own.InitialCluster, own.InitialClusterState
	c.ClientTLS, c.PeerTLS = own.ClientTLS, own.PeerTLS
	if normal := config.Default(); flags.HeartbeatInterval == normal.HeartbeatInterval && flags.ElectionTimeout == normal.ElectionTimeout {
		c.HeartbeatInterval, c.ElectionTimeout, c.ShortestLease = own.HeartbeatInterval, own.ElectionTimeout, own.ShortestLease
	}
}
