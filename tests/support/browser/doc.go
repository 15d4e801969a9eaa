// Package browser drives Chromium in tests. It uses the mouse and the keyboard, as a person would:
//
//	page := browser.Start(t, "http://127.0.0.1:2379")
//	page.Open("/console/")
//	page.Click("nav a", "Cluster")
//	page.Press("Tab", "Enter")
//	page.See("m1 leads")
//
// It speaks the DevTools protocol over a pair of pipes, so that no other program can connect to the browser. A test
// fails on an error in the page's console, on an exception, and on any request to an origin other than the one given to
// [Start]. If no browser is installed, the test is skipped. Set UPKEEP_TEST_BROWSER to use a browser that is not in
// PATH.
package browser
