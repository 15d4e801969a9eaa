package console

import (
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

const hostName = "db.example"

// ignoredHeader is in the browser's message about a header that has no effect outside of a secure context.
const ignoredHeader = "The Cross-Origin-Opener-Policy header has been ignored"

// Browsers offer fewer functions to a page over plain HTTP, unless it is on localhost.
func TestAtHostName(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			pair := certs.NewAuthority(t, "ca").Issue(t, certs.Spec{CommonName: hostName, DNS: []string{hostName}})
			listened := scheme + "://" + ports.Address(t)
			origin := strings.Replace(listened, "127.0.0.1", hostName, 1)
			members := proc.PrepareCluster(t, proc.Build(t, "upkeep"), proc.PeerURLs(t, "http", 1),
				"--enable-console", "--unsafe-no-fsync", "--advertise-client-urls", origin)
			member := members.Members[0]
			member.Append("--listen-client-urls", member.ClientURL+","+listened)
			if scheme == "https" {
				member.Append("--cert-file", pair.CertFile, "--key-file", pair.KeyFile)
			}
			members.Restart()

			page := openView(t, origin, "watchers", browser.Loopback(hostName), browser.Trust(pair.Cert))
			page.Expect(ignoredHeader)
			if isSecure := page.Eval("isSecureContext"); isSecure != (scheme == "https") {
				t.Fatalf("isSecureContext is %v", isSecure)
			}
			watchAll(page)
			page.Click("nav a", "History")
			put(page, "greeting", "hello")
			// The confirmation is visible only for a moment.
			page.Eval(`void new MutationObserver(() => window.isCopied ||= document.body.innerText.includes("Copied"))
				.observe(document.querySelector("footer"), { subtree: true, characterData: true })`)
			page.Click("footer button", "Copy")
			page.Wait("the confirmation", "window.isCopied")
			page.Focus(".panel textarea")
			page.Paste()
			page.Wait("the copied command",
				`document.querySelector(".panel textarea").value === "upkeepctl put greeting hello"`)
			page.Click("nav a", "Watchers")
			page.See("1 event")
		})
	}
}

// A member refuses the calls of a page at a public name that it does not advertise. The page shows the remedy.
func TestAtForeignName(t *testing.T) {
	origin := strings.Replace(startMembers(t, 1).Members[0].ClientURL, "127.0.0.1", hostName, 1)
	page := openView(t, origin, "history", browser.Loopback(hostName))
	page.Expect(ignoredHeader)
	page.See("add its origin to --cors")
}

// The address with the token differs from that of the open page only in its fragment, so the browser loads nothing.
func TestTokenIntoOpenTab(t *testing.T) {
	origin, path := startInVirtualTime(t)
	page := browser.Start(t, origin)
	page.Open("/")
	page.See("The token is missing")
	page.Open(path)
	page.See("The store is empty")
	if hash := page.Eval("location.hash"); hash != "#/" {
		t.Errorf("the address ends in %s", hash)
	}
}
