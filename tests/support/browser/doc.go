// Package browser drives Chromium or Firefox in tests. It uses the mouse and the keyboard, as a person would:
//
//	page := browser.Start(t, "http://127.0.0.1:2379")
//	page.Open("/console/")
//	page.Click("nav a", "Cluster")
//	page.Press("Tab", "Enter")
//	page.See("m1 leads")
//
// A test fails on an error in the page's console, on an exception, and on any request to an origin other than the one
// given to [Start]. If Chromium is not installed, the test is skipped.
//
// UPKEEP_TEST_BROWSER names another program. If its name contains "firefox", Puppeteer drives it, which needs Node and
// npm. Firefox takes no flags, and always prefers light colors and reduced motion.
package browser
