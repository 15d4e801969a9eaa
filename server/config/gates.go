package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// FeatureGates are the gates of --feature-gates that have an effect in this server.
type FeatureGates struct {
	CompactHashCheck       bool // the leader compares the hashes that members compute during compactions
	InitialCorruptCheck    bool // at the start, a member compares its history with its peers' before it takes part in the cluster
	LeaseCheckpoint        bool // the leader replicates the remaining TTLs of leases
	LeaseCheckpointPersist bool // members also store the replicated TTLs of leases on disk; requires LeaseCheckpoint
	// SetMemberLocalAddr sets the local address for connections to the other members: the first IP address in the advertised peer URLs.
	SetMemberLocalAddr bool
	// StopGRPCServiceOnDefrag makes the health service return NOT_SERVING during a defragmentation that a client requested. Clients that
	// check the health then use other members. The member still serves requests.
	StopGRPCServiceOnDefrag bool

	allAlpha, allBeta bool
	asked             map[string]bool // the configured value of each gate, set directly or through its group; nil if all have their defaults
}

// Gate describes one gate for the metric etcd_server_feature_enabled.
type Gate struct {
	Name    string
	Stage   string // ALPHA or BETA
	Enabled bool
}

type gateSpec struct {
	name   string
	stage  string
	preset bool
	reason string // why the gate has no effect; "" if it has one, and a field in FeatureGates
}

// gateSpecs returns the gates of etcd 3.7, except AllAlpha and AllBeta.
func gateSpecs() []gateSpec {
	return []gateSpec{
		{name: "CompactHashCheck", stage: "ALPHA"},
		{name: "FastLeaseKeepAlive", stage: "BETA", preset: true, reason: "renewals already avoid waiting for the log"},
		{name: "InitialCorruptCheck", stage: "ALPHA"},
		{name: "LeaseCheckpoint", stage: "ALPHA"},
		{name: "LeaseCheckpointPersist", stage: "ALPHA"},
		{name: "PriorityRequest", stage: "ALPHA", reason: "requests of different types do not wait for each other"},
		{name: "SetMemberLocalAddr", stage: "ALPHA"},
		{name: "StopGRPCServiceOnDefrag", stage: "ALPHA"},
		{name: "TxnModeWriteWithSharedBuffer", stage: "BETA", preset: true, reason: "transactions never copy the write buffer"},
	}
}

// laterGateSpecs returns the gates that etcd 3.8 adds. They are accepted, but the metric lists only those of 3.7.
func laterGateSpecs() []gateSpec {
	return []gateSpec{{name: "NonBlockingDefrag", reason: "defragmentations already run in the background"}}
}

// ParseFeatureGates parses a list like "Name=true,Other=false". It returns a warning for each gate that has no effect in this server.
func ParseFeatureGates(text string) (FeatureGates, []Warning, error) {
	var gates FeatureGates
	var warnings []Warning
	if text == "" {
		return gates, nil, nil
	}
	values := map[string]bool{}
	for _, pair := range items(text) {
		name, value, ok := strings.Cut(pair, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !ok {
			return gates, nil, fmt.Errorf("missing bool value for %s", pair)
		}
		on, err := strconv.ParseBool(value)
		if err != nil {
			return gates, nil, fmt.Errorf("invalid value of %s=%s, err: %w", name, value, err)
		}
		values[name] = on
	}
	specs := append(gateSpecs(), laterGateSpecs()...)
	for name := range values {
		at := slices.IndexFunc(specs, func(s gateSpec) bool { return s.name == name })
		switch {
		case name == "AllAlpha" || name == "AllBeta":
		case at < 0:
			return gates, nil, fmt.Errorf("unrecognized feature gate: %s", name)
		case specs[at].reason != "":
			warnings = append(warnings, warn("feature gate has no effect", "feature-gate", name, "reason", specs[at].reason))
		}
	}
	gates.decide(values)
	slices.SortFunc(warnings, func(a, b Warning) int { return strings.Compare(a.String(), b.String()) })
	return gates, warnings, nil
}

// decide sets every gate. If a gate has no configured value of its own, it gets the value of its group (AllAlpha or AllBeta). If the group
// has none either, the gate gets its default.
func (g *FeatureGates) decide(values map[string]bool) {
	g.allAlpha, g.allBeta, g.asked = values["AllAlpha"], values["AllBeta"], map[string]bool{}
	fields := map[string]*bool{
		"CompactHashCheck": &g.CompactHashCheck, "InitialCorruptCheck": &g.InitialCorruptCheck, "LeaseCheckpoint": &g.LeaseCheckpoint,
		"LeaseCheckpointPersist": &g.LeaseCheckpointPersist, "SetMemberLocalAddr": &g.SetMemberLocalAddr,
		"StopGRPCServiceOnDefrag": &g.StopGRPCServiceOnDefrag,
	}
	groups := map[string]string{"ALPHA": "AllAlpha", "BETA": "AllBeta"}
	for _, s := range gateSpecs() {
		on, own := values[s.name]
		if group, grouped := values[groups[s.stage]]; !own && grouped {
			on, own = group, true
		}
		if !own {
			on = s.preset
		}
		g.asked[s.name] = on
		if field := fields[s.name]; field != nil {
			*field = on
		}
	}
}

// List returns all gates of etcd, sorted by name, for the metric etcd_server_feature_enabled. Enabled is the configured value, even if the
// gate has no effect in this server.
func (g FeatureGates) List() []Gate {
	gates := []Gate{{Name: "AllAlpha", Stage: "ALPHA", Enabled: g.allAlpha}, {Name: "AllBeta", Stage: "BETA", Enabled: g.allBeta}}
	for _, s := range gateSpecs() {
		gate := Gate{Name: s.name, Stage: s.stage, Enabled: s.preset}
		if on, asked := g.asked[s.name]; asked {
			gate.Enabled = on
		}
		gates = append(gates, gate)
	}
	return gates
}
