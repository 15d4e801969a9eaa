// Package weekly parses the times of the week at which maintenance is allowed:
//
//	w, err := weekly.Parse("Mon-Fri 01:00-05:00 UTC; Sat,Sun 00:00-24:00")
//	w.Open(time.Date(2026, 11, 20, 2, 30, 0, 0, time.UTC))   // true: Friday, 02:30
//	w.Next(now)                                              // the next time at which it opens
//
// A window consists of one or more spans, separated by semicolons. A span has three parts:
//
//   - the days: daily, Mon, Mon-Fri, or a list separated by commas
//   - the time of day, such as 01:00-05:00. The span 22:00-02:00 ends on the next day, and belongs to the day on which it starts.
//   - an optional time zone: UTC, which is the default, or a name from the time zone database, such as Europe/Berlin
//
// An empty window is always open. Errors are of type [Error], which contains the column.
package weekly
