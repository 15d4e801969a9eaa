package scenes

import (
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Scene is a recorded script.
type Scene struct {
	story   story
	footage footage
}

// story contains the words of a scene. They are the same in each recording. The name, the title and About must not give the answer away.
type story struct {
	Name  string `json:"name"` // of the page, without ".html"
	Title string `json:"title"`
	About string `json:"about"`
	Steps []step `json:"steps"`
}

// step is one sentence of a story, its question, or the answer.
type step struct {
	Text    string   `json:"text"`
	Choices []string `json:"choices,omitempty"` // set for the question
	Right   string   `json:"right,omitempty"`   // set for the answer: the right choice
}

// footage contains the pictures of a scene: either a recording of raft, or frames.
type footage struct {
	Recording *engine.Recording `json:"recording,omitempty"`
	Frames    []frame           `json:"frames,omitempty"`
	Cues      []cue             `json:"cues"` // one for each step
}

// cue is the place of a step in the footage. The sentence appears at From, and the picture then moves on until Until. In a recording, both
// are milliseconds after the event with the number Event. Otherwise, they are positions in the list of frames.
type cue struct {
	Event int `json:"event,omitempty"`
	From  int `json:"from"`
	Until int `json:"until"`
}

// script describes how to record a scene.
type script struct {
	name, title, about string
	members            int
	quotaBytes         int64 // 0 for the default
	play               func(*attempt)
}

var scripts = []script{
	{name: "put", title: "A put", about: "How three servers agree on one write.", members: 3, play: put},
	{name: "dead-leader", title: "A dead leader", about: "The member that handles all writes crashes.", members: 3, play: deadLeader},
	{name: "cut-off-leader", title: "A leader that is cut off", about: "A write reaches the leader, but the network has failed.", members: 3, play: lostWrite},
	{name: "two-candidates", title: "Two candidates", about: "Two members want to lead at the same moment.", members: 3, play: splitVote},
	{name: "returning-member", title: "A member that returns", about: "A follower is down while clients write.", members: 3, play: returningMember},
	{name: "revisions", title: "The life of a key", about: "A key is overwritten, deleted and put again.", members: 1, play: revisions},
	{name: "compaction", title: "A compaction under a watcher", about: "Old changes are deleted while a client is offline.", members: 1, play: compaction},
	{name: "full-database", title: "A full database", about: "One key fills the files of all members.", members: 3, quotaBytes: 8 << 20, play: fullDatabase},
	{name: "storage", title: "The pages of a file", about: "How a value is saved, and why the file does not shrink.",
		members: 1, play: pagesOfFile},
	{
		name: "defragmentation", title: "A defragmentation", about: "A new file is built while clients send requests.",
		members: 1, play: defragmentation,
	},
}

// MostMembers is the size of the largest cluster that Record starts.
const MostMembers = 3

// mostAttempts limits the attempts to record a scene. The rarest story, the split vote, occurs in about one attempt of fifteen, so
// chance alone exhausts them less than once in a billion recordings.
const mostAttempts = 400

// errChance ends an attempt in which the random timeouts of raft have led to another story.
var errChance = errors.New("the election did not go as the story needs")

// Record plays all scripts, each on a cluster of its own. The clusters keep their data below dir, which must exist.
func Record(ctx context.Context, dir string) ([]Scene, error) {
	var all []Scene
	for _, s := range scripts {
		scene, err := s.record(ctx, dir)
		if err != nil {
			return nil, fmt.Errorf("recording the scene %q: %w", s.title, err)
		}
		all = append(all, scene)
	}
	return all, nil
}

// record repeats the script until an attempt has the elections that the story needs.
func (s script) record(ctx context.Context, dir string) (scene Scene, err error) {
	for range mostAttempts {
		if scene, err = s.try(ctx, dir); !errors.Is(err, errChance) || ctx.Err() != nil {
			break
		}
	}
	return scene, err
}

// configure leaves out everything that would distract from a story.
func (s script) configure(c *config.Config) {
	c.PreVote = false                             // an election then has one round of messages, as in textbooks
	c.InitialElectionTickAdvance = c.Name == "m1" // so m1 nearly always wins the first election
	c.Upkeep.Defrag, c.Upkeep.CheckInterval = false, 0
	if s.quotaBytes != 0 {
		c.QuotaBackendBytes = s.quotaBytes
	}
}
