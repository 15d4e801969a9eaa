package browser

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// Start opens an empty page in a browser with a new profile. The browser ends with the test. The page may send requests
// only to origin; any other request fails the test. The browser also gets the flags, such as [Loopback].
func Start(t testing.TB, origin string, flags ...string) *Page {
	t.Helper()
	path, dir := find(t), t.TempDir()
	fromTest, toBrowser, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromBrowser, toTest, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	protocol := newProtocol(toBrowser, fromBrowser)
	p := &Page{t: t, origin: origin, expected: new([]string)}
	var cmd *exec.Cmd
	if strings.Contains(filepath.Base(path), "firefox") {
		cmd = firefoxCommand(t, path, dir, flags)
		p.driver = &firefox{protocol: protocol}
	} else {
		cmd = chromiumCommand(path, dir, flags)
		p.driver = &chromium{protocol: protocol}
	}
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	cmd.ExtraFiles = []*os.File{fromTest, toTest} // file descriptors 3 and 4
	var said bytes.Buffer
	cmd.Stderr = &said
	cmd.SysProcAttr = ofItsOwnGroup()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	fromTest.Close()
	toTest.Close()
	t.Cleanup(func() {
		p.driver.close()
		toBrowser.Close()
		// Kill all processes of the browser, because they write into the temporary directory until they end.
		killGroup(cmd)
		_ = cmd.Wait()
		protocol.wait()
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
	if err := p.driver.open(); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	return p
}

// faults returns the errors that the page has produced: exceptions, messages in its console, and requests to other
// origins. Error responses of Upkeep's API are not included, because the page has to handle them.
func (p *Page) faults() (faults []string) {
	for _, i := range p.driver.incidents() {
		switch {
		case i.Error != "":
			if !p.isCall(i.URL) {
				faults = append(faults, i.Error)
			}
		case !strings.HasPrefix(i.URL, p.origin+"/") && !strings.HasPrefix(i.URL, "data:"):
			faults = append(faults, fmt.Sprintf("request to another origin: %s", i.URL))
		}
	}
	return faults
}

func (p *Page) isCall(url string) bool {
	path, ours := strings.CutPrefix(url, p.origin)
	return ours && (strings.Contains(path, "/v3/") || strings.HasPrefix(path, "/cluster") || strings.HasPrefix(path, "/lab") || strings.HasPrefix(path, "/recording"))
}
