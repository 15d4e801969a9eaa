package console

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
)

const smallQuota = "--quota-backend-bytes=16777216"

// fillKeys writes to a number of keys in turn until the cluster is full. It returns the last revision.
func fillKeys(t *testing.T, client *clientv3.Client, prefix string, keys int) (revision int64) {
	t.Helper()
	for i := 0; ; i++ {
		resp, err := client.Put(t.Context(), fmt.Sprint(prefix, i%keys), strings.Repeat("x", 100<<10))
		if errors.Is(err, rpctypes.ErrNoSpace) {
			return revision
		}
		if err != nil {
			t.Fatal(err)
		}
		revision = resp.Header.Revision
	}
}

// expectHistoryFrom checks that the oldest revision that can be read is the given one.
func expectHistoryFrom(t *testing.T, client *clientv3.Client, revision int64) {
	t.Helper()
	if _, err := client.Get(t.Context(), "k", clientv3.WithRev(revision)); err != nil {
		t.Errorf("a read at revision %d: %v", revision, err)
	}
	_, err := client.Get(t.Context(), "k", clientv3.WithRev(revision-1))
	if revision > 1 && !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("a read at revision %d: %v, but it should be compacted", revision-1, err)
	}
}

// clickRecover clicks Recover in the view Maintenance, and checks that the page runs the listed commands and no others.
// It returns the text that the user has read before.
func clickRecover(t *testing.T, page *browser.Page) (offer string) {
	t.Helper()
	page.See("Recover takes these steps")
	page.Eval(`void addEventListener("click", () => {
		window.offer = document.querySelector(".problem").innerText;
		window.listed = [...document.querySelectorAll(".remedy code")].map((c) => c.textContent.replace(/^\S+ /, ""));
	}, { capture: true, once: true })`)
	page.Focus(".problem button")
	page.Press("Enter")
	command(page, "maintenance run recover")
	page.Wait("the end of the alarm", `!document.querySelector(".problem")`)
	expectCommands(t, page, strings.Split(page.Eval(`listed.join("\n")`).(string), "\n")...)
	return page.Eval("offer").(string)
}

// If the data fills the database, the history is not worth deleting.
func TestRecoverFromTooMuchData(t *testing.T) {
	member := startMembers(t, 1, smallQuota).Members[0]
	client := member.Client()
	mustPut(t, client, "k", "old")
	mustPut(t, client, "k", "new")
	// Free pages can raise the alarm early. Continue until the 149 values alone take more than 90 % of the quota.
	for round := 0; fillKeys(t, client, fmt.Sprint(round, "/"), 1000) < 3+149; round++ {
		if _, err := client.Defragment(t.Context(), member.ClientURL); err != nil {
			t.Fatal(err)
		}
		if _, err := client.AlarmDisarm(t.Context(), &clientv3.AlarmMember{}); err != nil {
			t.Fatal(err)
		}
	}
	page := openView(t, member.ClientURL, "file")
	page.See("the current data fills the database")
	if page.Eval(`Boolean(document.querySelector(".steps .next"))`) == true {
		t.Error("the view File recommends a step that does not help")
	}
	saveScreen(t, page, "full-file")
	page.Click("nav a", "Maintenance")
	page.See("Recover takes these steps")
	saveScreen(t, page, "full-data")
	if offer := clickRecover(t, page); !strings.Contains(offer, "maintenance policy set --quota") {
		t.Errorf("the page has offered %s", offer)
	}
	expectHistoryFrom(t, client, 1)
	mustPut(t, client, "k", "newer")
}

var announcedLoss = regexp.MustCompile(`gives up the history before revision (\d+)`)

// Recover deletes the history that the page has announced, and no more.
func TestRecoverKeepsItsWord(t *testing.T) {
	for name, test := range map[string]struct {
		flags []string
		kept  int64 // revisions; negative for all
	}{
		"revisions":      {[]string{"--auto-compaction-mode=revision", "--auto-compaction-retention=20"}, 20},
		"keep-revisions": {[]string{"--upkeep-recover-keep-revisions=30"}, 30},
		"period":         {[]string{"--auto-compaction-retention=1h"}, -1},
	} {
		t.Run(name, func(t *testing.T) {
			member := startMembers(t, 1, append(test.flags, smallQuota)...).Members[0]
			client := member.Client()
			last := fillKeys(t, client, "fill", 1)
			page := openView(t, member.ClientURL, "maintenance")
			if test.kept > 0 { // depending on the rate of writes, the advice may begin with a larger quota
				page.Wait("the compaction in the plan", fmt.Sprintf(`document.querySelectorAll(".remedy li").length > 1
					|| document.body.innerText.includes("compact to revision %d")`, last-test.kept))
			}
			page.See("Recover takes these steps")
			saveScreen(t, page, "full-"+name)
			offer, announced := clickRecover(t, page), int64(1)
			if found := announcedLoss.FindStringSubmatch(offer); found != nil {
				announced, _ = strconv.ParseInt(found[1], 10, 64) // cannot fail for these digits
			}
			if test.kept > 0 && announced != last-test.kept {
				t.Errorf("at revision %d, the page has offered %s", last, offer)
			}
			expectHistoryFrom(t, client, announced)
			mustPut(t, client, "k", "v")
		})
	}
}

// expectState waits until the Maintenance view shows a state in the row of a member.
func expectState(page *browser.Page, name, state string) {
	page.Wait(state+" in the row of "+name, fmt.Sprintf(`[...document.querySelectorAll("td[data-column=state]")].some(
		(td) => td.previousSibling.textContent.startsWith(%q) && td.textContent.startsWith(%q))`, name, state))
}

// No click lowers the CORRUPT alarm, and no step for a full file is offered for it.
func TestCorruptAlarm(t *testing.T) {
	members := startMembers(t, 2).Members
	alarm := &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: members[1].Status().Header.MemberId,
	}
	if _, err := pb.NewMaintenanceClient(members[0].Client().ActiveConnection()).Alarm(t.Context(), alarm); err != nil {
		t.Fatal(err)
	}
	page := openView(t, members[0].ClientURL, "file")
	for _, view := range []string{"File", "Maintenance"} {
		page.Click("nav a", view)
		page.Wait("the advice in the view "+view, `document.querySelector('[aria-label=`+view+`] .advice')
			?.textContent.includes("upkeepctl maintenance rebuild m1 --disarm")`)
		if page.Eval(`Boolean(document.querySelector(".steps, .problem button"))`) == true {
			t.Errorf("the view %s offers the steps for a full file", view)
		}
		saveScreen(t, page, "corrupt-"+view)
	}
	expectState(page, "m1", "▲ CORRUPT")
	expectState(page, "m0", "healthy")
}

// Beside a member of etcd, there are no runs, and the page cannot call that member. So it leaves the recovery to a
// terminal, instead of deleting the history and then failing.
func TestBesideEtcd(t *testing.T) {
	members := proc.StartEach(t, []proc.Command{
		{Program: proc.Build(t, "upkeep"), Flags: []string{"--enable-console"}}, {Program: proc.Peer(t, "etcd")},
	}, smallQuota, "--unsafe-no-fsync").Members
	page := openView(t, members[0].ClientURL, "history")
	put(page, "greeting", "hello")
	page.Click("nav a", "Replication")
	page.See("It commits an entry once 2 of 2 voters have it")
	fillKeys(t, members[0].Client(), "fill", 1)
	page.Click("nav a", "Maintenance")
	page.See("so all members refuse writes")
	page.See("upkeepctl alarm disarm")
	refute(t, page, "Recover takes")
	saveScreen(t, page, "etcd")
	page.Click("nav a", "File")
	page.See("upkeepctl alarm disarm")
}
