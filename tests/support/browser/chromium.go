package browser

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Loopback returns the flag with which a host name leads to this machine. Unlike localhost, such a name is no secure
// context over plain HTTP.
func Loopback(name string) string { return "--host-resolver-rules=MAP " + name + " 127.0.0.1" }

// Trust returns the flag with which the browser accepts the key of a certificate.
func Trust(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return "--ignore-certificate-errors-spki-list=" + base64.StdEncoding.EncodeToString(sum[:])
}

func chromiumCommand(path, dir string, flags []string) *exec.Cmd {
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--no-proxy-server", "--remote-debugging-pipe",
		"--user-data-dir=" + dir,
	}
	if os.Getuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium's sandbox does not work for root
	}
	return exec.Command(path, slices.Concat(args, flags, []string{"about:blank"})...)
}

// chromium speaks the DevTools protocol over a pair of pipes, so that no other program can connect to the browser.
type chromium struct {
	protocol *protocol
	session  string
}

func (c *chromium) call(method string, params map[string]any) error {
	return c.protocol.call(c.session, method, params, nil)
}

// open opens a page and subscribes to its events, such as errors and requests.
func (c *chromium) open() error {
	var target struct{ TargetID string }
	if err := c.protocol.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target); err != nil {
		return err
	}
	var session struct{ SessionID string }
	params := map[string]any{"targetId": target.TargetID, "flatten": true}
	if err := c.protocol.call("", "Target.attachToTarget", params, &session); err != nil {
		return err
	}
	c.session = session.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		if err := c.protocol.call(c.session, domain+".enable", nil, nil); err != nil {
			return err
		}
	}
	return nil
}

func (c *chromium) close() { _ = c.protocol.call("", "Browser.close", nil, nil) }

func (c *chromium) navigate(url string) error {
	return c.call("Page.navigate", map[string]any{"url": url})
}

func (c *chromium) resize(width, height int) error {
	return c.call("Emulation.setDeviceMetricsOverride",
		map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})
}

func (c *chromium) prefer(dark, motion bool) error {
	return c.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{
		{"name": "prefers-color-scheme", "value": map[bool]string{true: "dark", false: "light"}[dark]},
		{"name": "prefers-reduced-motion", "value": map[bool]string{true: "no-preference", false: "reduce"}[motion]},
	}})
}

func (c *chromium) evaluate(expression string) (any, error) {
	var out struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	params := map[string]any{"expression": expression, "awaitPromise": true, "returnByValue": true}
	switch err := c.protocol.call(c.session, "Runtime.evaluate", params, &out); {
	case err != nil && strings.Contains(err.Error(), "Inspected target navigated or closed"):
		return nil, errLeftPage
	case err != nil:
		return nil, err
	case out.ExceptionDetails != nil:
		return nil, fmt.Errorf("exception %s", out.ExceptionDetails)
	}
	return out.Result.Value, nil
}

func (c *chromium) mouse(e mouseEvent) error {
	return c.protocol.call(c.session, "Input.dispatchMouseEvent", e, nil)
}

// keyCodes maps keys that type no letter to their Windows virtual-key codes. The DevTools protocol uses these codes on
// all systems.
var keyCodes = map[string]int{
	"Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "Home": 36, "ArrowLeft": 37, "ArrowUp": 38,
	"ArrowRight": 39, "ArrowDown": 40, "Backspace": 8, " ": 32, "PageUp": 33, "PageDown": 34, "F5": 116,
}

func (c *chromium) press(key string, shift bool) error {
	params := map[string]any{"type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": keyCodes[key]}
	if shift {
		params["modifiers"] = 8
	}
	if len(key) == 1 {
		params["text"] = key
	}
	if key == "Enter" {
		params["text"] = "\r"
	}
	if err := c.call("Input.dispatchKeyEvent", params); err != nil {
		return err
	}
	params["type"] = "keyUp"
	delete(params, "text")
	return c.call("Input.dispatchKeyEvent", params)
}

func (c *chromium) insert(text string) error {
	return c.call("Input.insertText", map[string]any{"text": text})
}

func (c *chromium) paste() error {
	err := c.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "commands": []string{"paste"}})
	if err != nil {
		return err
	}
	return c.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp"})
}

func (c *chromium) saveDownloads(dir string) error {
	params := map[string]any{"behavior": "allow", "downloadPath": dir}
	return c.protocol.call("", "Browser.setDownloadBehavior", params, nil)
}

func (c *chromium) screenshot() ([]byte, error) {
	var out struct{ Data []byte }
	err := c.protocol.call(c.session, "Page.captureScreenshot", map[string]any{"format": "png"}, &out)
	return out.Data, err
}

func (c *chromium) incidents() (all []incident) {
	for _, e := range c.protocol.events() {
		switch e.Method {
		case "Runtime.exceptionThrown":
			all = append(all, incident{Error: "exception in the page: " + string(e.Params)})
		case "Runtime.consoleAPICalled":
			if kind := e.text("type"); kind == "error" || kind == "warning" || kind == "assert" {
				all = append(all, incident{Error: "error in the console of the page: " + string(e.Params)})
			}
		case "Log.entryAdded":
			logged := incident{Error: "error in the page: " + string(e.Params)}
			if e.text("entry", "source") == "network" {
				logged.URL = e.text("entry", "url")
			}
			if e.text("entry", "level") == "error" {
				all = append(all, logged)
			}
		case "Network.requestWillBeSent":
			all = append(all, incident{URL: e.text("request", "url")})
		}
	}
	return all
}
