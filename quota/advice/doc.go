// Package advice tells an operator what to do about a database that is full, or will be. The status, the plan, a failed
// recovery and the forecast all print its text. Package room decides what the cluster does by itself.
//
// An operator pastes the commands in their order. So a text has no placeholders and no command that is only an
// alternative, and it names the history that it gives up.
//
// # The rules
//
// The cause is the largest part of the file, except that empty space must be three times as large as history that
// nothing compacts (cause.go). The remedy follows from five rules (remedy.go):
//
//  1. If the data takes half of the quota, the quota doubles. Otherwise, history that takes a quarter is compacted,
//     unless it shows that the retention fits. If incremental backups may need it, the quota doubles instead.
//  2. The retention is the longest usual one that fits at the recent rate of writes. That rate may be one of a burst,
//     so it never leads to less than five minutes, or to less than incremental backups need. A retention that the
//     operator has chosen is shortened only if history may be the cause.
//  3. If that retention does not fit, the quota grows until it does.
//  4. If no quota is enough, the text names the rate, and the command that finds the writer.
//  5. The step that loses least comes first. The compaction of rule 1 is dropped if writes come back without it: by a
//     recovery alone, by a quota that has to grow anyway, or by the new retention.
//
// # An example
//
// Clients overwrite 10 MiB of data at 1 MiB/s, without a retention, until a quota of 100 MiB is reached. The cause is
// the history. Five minutes of these writes are 300 MiB, and may take three times as much in the file. So the advice is
// a quota of 2 GiB, which brings writes back without a compaction, and then a retention of five minutes.
package advice
