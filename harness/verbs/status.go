package verbs

import "time"

// Status describes a cluster. It is the answer to GET /status.
type Status struct {
	// Time and Speed are the virtual time and its speed. They are nil without virtual time.
	Time  *time.Time `json:"time,omitempty"`
	Speed *float64   `json:"speed,omitempty"`
	// Held is set while virtual time is stopped by the command "hold" or "step".
	Held    bool           `json:"held,omitempty"`
	Members []MemberStatus `json:"members"`
}

// MemberStatus describes a member.
type MemberStatus struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
	// State is "exited", "starting", "serving", "paused" or "stopping".
	State string `json:"state"`
	// Cut is set while the member is cut off from all other members.
	Cut       bool   `json:"cut"`
	ClientURL string `json:"client_url"`
	PeerURL   string `json:"peer_url"`
	DataDir   string `json:"data_dir"`
	// Role is "leader", "follower", "learner" or "no leader". Role and all fields after it are empty if the member did
	// not answer.
	Role        string   `json:"role,omitempty"`
	Revision    int64    `json:"revision,omitempty"`
	DBSize      int64    `json:"db_size,omitempty"`
	DBSizeInUse int64    `json:"db_size_in_use,omitempty"`
	Alarms      []string `json:"alarms,omitempty"`
}
