package server

import (
	"github.com/upkeep-kv/upkeep/backend/dataversion"
	"github.com/upkeep-kv/upkeep/internal/release"
)

// The versions that this program reports.
const (
	// Version is the version of Upkeep.
	Version = release.Version
	// PreviousRelease is the oldest release beside which a member works.
	PreviousRelease = release.Previous
	// APIVersion is the etcd version whose API is served. Clients derive the available features from it.
	APIVersion = "3.7.5"
	// ClusterVersion is the newest cluster version, and the version of the storage schema.
	ClusterVersion = dataversion.Newest
)
