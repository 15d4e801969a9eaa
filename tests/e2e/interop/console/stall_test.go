package console

import (
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// A stalled watcher gets no event, and falls behind before a small quota is reached.
func TestStall(t *testing.T) {
	longrun.Only(t)
	s := startStory(t, "--virtual", "--members=1", "--", smallQuota)
	s.Click("nav a", "Watchers")
	watchAll(s.Page)
	s.Click("button", "Stall")
	s.Click("button", "Fill the buffers")
	command(s.Page, "put fill")
	s.Wait("a watcher that is behind", `document.querySelector(".rulers .pin.late")`)
	s.See("stalled")
	s.Wait("no event", `document.querySelector(".actions [role=status]").textContent === "0 events"`)
	refute(t, s.Page, "NOSPACE")
	saveScreen(t, s.Page, "stalled")
	s.Click("button", "Resume")
	s.Wait("the watcher to catch up", `document.querySelector(".rulers .pin:not(.late)")`)
	s.Wait("the events", `Boolean(document.querySelector(".events tr"))`)

	// The button does not take the rest of the quota. If another client does, the view leads to the recovery.
	s.do("write(100, 200)")
	s.See("The NOSPACE alarm is raised")
	s.Click("button", "Close")
	watchAll(s.Page)
	s.Click("button", "Stall")
	s.Click("button", "Fill the buffers")
	s.See("is close to its quota of 16.0 MiB. Compact and defragment")
	saveScreen(t, s.Page, "stalled-full")
	s.Click("button", "Show how to recover")
	s.See("Recover takes these steps")
}
