package server

import "github.com/upkeep-kv/upkeep/backend/dataversion"

// The versions that this program reports.
const (
	// Version is the version of Upkeep.
	Version = "0.13.0"
	// PreviousRelease is the oldest release beside which a member works. tests/releases checks it against Version.
	PreviousRelease = "0.12.0"
	// APIVersion is the etcd version whose API is served. Clients derive the available features from it.
	APIVersion = "3.7.5"
	// ClusterVersion is the newest cluster version, and the version of the storage schema.
	ClusterVersion = dataversion.Newest
)
