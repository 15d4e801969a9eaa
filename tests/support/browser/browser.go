package browser

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// find returns the path of the browser. It skips the test if there is none.
func find(t testing.TB) string {
	if path := os.Getenv("UPKEEP_TEST_BROWSER"); path != "" {
		return path
	}
	// The headless shell is Chromium without its user interface, and needs less than half of the processor time.
	for _, name := range []string{"chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("no browser found: install chromium, or set UPKEEP_TEST_BROWSER to the path of one")
	return ""
}

// Loopback returns the flag with which a host name leads to this machine. Unlike localhost, such a name is no secure
// context over plain HTTP.
func Loopback(name string) string { return "--host-resolver-rules=MAP " + name + " 127.0.0.1" }

// Trust returns the flag with which the browser accepts the key of a certificate.
func Trust(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return "--ignore-certificate-errors-spki-list=" + base64.StdEncoding.EncodeToString(sum[:])
}

// Start opens an empty page in a browser with a new profile. The browser ends with the test. The page may send requests
// only to origin; any other request fails the test. The browser also gets the flags, such as [Loopback].
func Start(t testing.TB, origin string, flags ...string) *Page {
	t.Helper()
	path, dir := find(t), t.TempDir()
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--no-proxy-server", "--remote-debugging-pipe", "--user-data-dir=" + dir,
	}
	args = slices.Concat(args, flags, []string{"about:blank"})
	if os.Getuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...) // Chromium's sandbox does not work for root
	}
	fromTest, toBrowser, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromBrowser, toTest, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	cmd.ExtraFiles = []*os.File{fromTest, toTest} // file descriptors 3 and 4, which --remote-debugging-pipe uses
	var said bytes.Buffer
	cmd.Stderr = &said
	cmd.SysProcAttr = ofItsOwnGroup()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	fromTest.Close()
	toTest.Close()
	p := &Page{t: t, origin: origin, protocol: newProtocol(toBrowser, fromBrowser), expected: new([]string)}
	t.Cleanup(func() {
		_ = p.protocol.call("", "Browser.close", nil, nil)
		toBrowser.Close()
		// Kill all processes of the browser, because they write into the temporary directory until they end.
		killGroup(cmd)
		_ = cmd.Wait()
		p.protocol.wait()
		fromBrowser.Close()
		if t.Failed() {
			t.Logf("output of the browser:\n%s", said.String())
		}
		for _, fault := range p.faults() {
			if !slices.ContainsFunc(*p.expected, func(text string) bool { return strings.Contains(fault, text) }) {
				t.Error(fault)
			}
		}
	})
	if err := p.attach(); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	return p
}

// attach opens a page and subscribes to its events, such as errors and requests.
func (p *Page) attach() error {
	var target struct{ TargetID string }
	if err := p.protocol.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target); err != nil {
		return err
	}
	var session struct{ SessionID string }
	if err := p.protocol.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &session); err != nil {
		return err
	}
	p.session = session.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		if err := p.protocol.call(p.session, domain+".enable", nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// faults returns the errors that the page has produced: exceptions, messages in its console, and requests to other
// origins. Error responses of Upkeep's API are not included, because the page has to handle them.
func (p *Page) faults() (faults []string) {
	for _, e := range p.protocol.events() {
		switch e.Method {
		case "Runtime.exceptionThrown":
			faults = append(faults, "exception in the page: "+string(e.Params))
		case "Runtime.consoleAPICalled":
			if kind := e.text("type"); kind == "error" || kind == "warning" || kind == "assert" {
				faults = append(faults, "error in the console of the page: "+string(e.Params))
			}
		case "Log.entryAdded":
			if e.text("entry", "level") == "error" && !(e.text("entry", "source") == "network" && p.isCall(e.text("entry", "url"))) {
				faults = append(faults, "error in the page: "+string(e.Params))
			}
		case "Network.requestWillBeSent":
			if url := e.text("request", "url"); !strings.HasPrefix(url, p.origin+"/") && !strings.HasPrefix(url, "data:") {
				faults = append(faults, fmt.Sprintf("request to another origin: %s", url))
			}
		}
	}
	return faults
}

func (p *Page) isCall(url string) bool {
	path, ours := strings.CutPrefix(url, p.origin)
	return ours && (strings.Contains(path, "/v3/") || strings.HasPrefix(path, "/cluster") || strings.HasPrefix(path, "/lab") || strings.HasPrefix(path, "/recording"))
}
