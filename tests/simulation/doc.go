// Package simulation runs whole clusters in virtual time. It injects random faults and random maintenance, and checks a
// list of invariants after every step. A seed selects one of ten kinds of runs (kinds_test.go).
//
// # Swarms
//
// A third of the seeds are swarms (swarm_test.go). A swarm has 1, 2, 3 or 5 members, and the clients and watchers of
// package linearizability. It takes a few kinds of steps, and many of them. Its limits are small, and background work
// takes time, so that faults strike in the middle of it. Some steps leave a minority broken, and require that the
// others serve clients and complete maintenance (progress_test.go). Others damage the files of a member
// (files_test.go), or are mistakes of an operator, such as starting a copied disk (mistakes_test.go). Some swarms are
// started with --join.
//
// # Stalls
//
// In a quarter of the seeds, single stages of members stall: the log, the applier, the commits of the database, a
// compaction, a copy, or the dispatcher of watches (stalls_test.go). A stall lasts from less than a millisecond to
// three minutes. No step of these runs waits for the cluster to recover, and most steps hit a member that is stalled.
// So elections, state transfers, rebuilds, restores and crashes overtake the stalled stage. An operator adds, promotes
// and removes members meanwhile, and repeats the requests that fail (changes_test.go). Swarms and runs with all kinds
// of steps have such stalls and changes, too.
//
// # Damage
//
// One seed in 10 damages the files of one member at a time, out of 3 or 5, while it runs or after a clean stop
// (damage_test.go). A bit flips, or a block turns into zeros or junk: in the database, mostly in a page that is in use,
// or in db.seal or index.checkpoint (damage_bytes_test.go). Clients stay with that member. Among other faults, it is
// asked to lead, and to be the source of snapshots, backups, rebuilds and restores. No answer may be wrong, and no
// damage may spread. With --rebuild-from-peers, the member must heal without an operator and without CORRUPT. A quarter
// of these runs lack the flag, and an operator rebuilds the member.
//
// The runs avoid these known limits:
//
//   - A start after a crash cannot check the small buckets, or the changes that no checkpoint has. If their damage was
//     not recorded before the crash, or occurs after it, only the next comparison finds it. So a damaged member loses
//     its power only once db.seal records the damage. A damaged seal has the effect of a crash, so the seal and the
//     database are never damaged together.
//   - If a branch page comes to point to itself or to an ancestor while the member runs, bbolt overflows its stack.
//   - If the number of overflow pages in a page's header rises while the member runs, a commit that rewrites this page
//     frees that many pages. They may be in use, and a large number exhausts the memory.
//
// # Liveness
//
// The other runs heal all faults in the end, so they cannot see what a lasting one costs. One seed in 10 takes random
// faults for a while, chooses a majority, heals it, and gives each other member a fault that stays (liveness_test.go).
// After a bound that depends on the fault, no request of a client with all endpoints may fail, its watcher must get
// each event in time, and its lease must be renewed (customer_test.go). No write may be applied twice. If a member
// cannot notice its fault, this is required of a client of the healthy members. The idea is from TigerBeetle's
// "Simulation Testing For Liveness", 2023.
//
// # An operator in a panic
//
// One seed in 20 forces, restores, copies and adds members in any order (panic_test.go). If a member is held, the step
// that its status names must lead back to writes (holds_test.go).
//
// # Uneven data on slow disks
//
// One seed in 20 maintains the data of package uneven while each sync takes 10 ms or more (uneven_test.go). A
// compaction must not grow the file by more than its pieces need, a task must end within a time that follows from the
// size of the file, and a lease that is renewed in time must not expire.
//
// # Small disks
//
// One seed in 40 gives the members disks of equal or unequal sizes, far below their quota, and writes twice as much as
// the smallest one holds (disks_test.go). The content stays below a quarter of that disk. One member at a time loses
// its power, stops, is partitioned or has a slow disk. With automatic recovery, no client may see NOSPACE, and every
// member must catch up in the end.
//
// # Runs with all kinds of steps
//
// One seed in 20 starts three members, and the same clients as a swarm. Half of these runs are busy: they last some
// seconds, in which the clients send thousands of requests. The others are calm, and last minutes or hours. From time
// to time, the run does one thing to the cluster:
//
//	faults       stop, kill, kill all, start again, pause, partition, mute one direction, slow a link, break connections,
//	             slow a disk, fill a disk, stall a stage
//	power cuts   in the middle of a sync: of the log, a commit, a defragmentation, a rebuild, a start, or a state transfer
//	leadership   move it
//	membership   add a member (sometimes as a learner that is promoted), remove one
//	maintenance  compact, defragment, defragment all members at once, save a snapshot, exceed the quota and recover,
//	             change the retention and the quota of the policy
//
// Every loss of power takes a random subset of the pages that were not synced, from all files; see cluster.LosePages.
// In two runs of three, syncs take time, some values span several pages, and the files of the log are small. A power cut
// then often finds a record or a new file half written.
//
// In half of the calm runs, the members are three voters and a standby that were started with --join. Nobody adds or
// removes members there. Instead, machines lose their disks, get other addresses, stay off until the standby replaces
// them, or are lost for good, and the cluster must recover by itself.
//
// Two runs in five take backups. While the clients continue, they restore the cluster online, to a backup or to an
// earlier revision, often with a power cut. With --join, all machines may also lose their disks, and found a new cluster
// from the backups, or all but one, which lags and is forced.
//
// # A day
//
// In one seed of 200, three members maintain themselves for 24 hours (day_test.go). They keep an hour of history,
// defragment within a time window, take full and incremental backups, and compare their data. Eight episodes come in a
// random order: for example, a member is down for an hour, the quota is exceeded, or a bit flips in a database. Every
// maintenance task must have been allowed to begin, and the backups must restore any time and any revision.
//
// # A year
//
// In one seed of 200, five machines with --join have one episode a day, and their clocks jump over the rest of it
// (year_test.go). They crash, lose their disks, get other addresses, leave, and are replaced. Clones and a second
// cluster appear on the same network, and the flags for forcing are forgotten. The cluster must recover by itself, and
// writes may stop only for an election, or while a majority is down. A run plays each episode once, unless the flag
// -days asks for more:
//
//	UPKEEP_TEST_SEED=198 go test ./tests/simulation -run TestSimulation -days 365 -timeout 1h
//
// Days and years are left out with -short, and by `make simulate`. With the race detector, only long runs have them.
//
// # Invariants
//
// In every kind of run, a member whose database no step has damaged never reports damage, in its log or in its seal,
// and neither a comparison nor CORRUPT accuses it (false_alarms_test.go).
//
// The disks are audited all the time, so a missing sync needs no power cut to show; see cluster.AuditDisks. Runs with
// clients also check these invariants:
//
//   - No term is won twice, not even by the same member, and no member forgets a term that it has won, unless a step
//     replaces its disk.
//   - Each index of the log leads to the same revision, leases, keys of leases, users and members, on all members and
//     after each restart (agreement_test.go).
//   - Raft counts the votes of the applied members, unless a snapshot still waits for the applier.
//   - The applied index and the revision of a member never decrease while it runs.
//   - The hash of a history depends only on its last revision and its compacted revision. It is the same on all members
//     and at all times.
//   - Without a fault, no request fails, even during maintenance or a transfer of leadership (answers_test.go).
//   - When all members are asked to defragment, at most one is under maintenance at any moment.
//   - A defragmentation never produces a copy that differs, and a compaction leaves no old revision in the file.
//   - Each backup that was reported as complete is in the repository. Each backup in the repository can be verified and
//     restored.
//
// At the end of a run, all faults are healed, and the logs of all members must agree on every committed entry. Package
// linearizability then checks all answers and events: no acknowledged write is lost, no read is stale, no watcher misses
// an event, and no lease ends early. Each backup has the keys that the history has at its revision. A restore brings back
// exactly the keys of the restored revision, at a revision that was never used, and cancels all watches.
//
// # The simulated disks
//
// There are three. testfs.Mem can be cloned after each operation, but bbolt needs real files. On these, package machine
// undoes the unsynced writes of the log. Only package pagecache also loses pages of the database. For that it keeps a
// copy of every file in memory, so local clusters, which may have a user's data, do without it.
//
// The page cache sees each commit and whether its syncs are enabled, but not bbolt's system calls. It assumes that such
// a commit syncs its pages before it writes the meta page, and syncs again afterwards. If bbolt itself left out one of
// these syncs, no test would notice. A page of 4 KiB is either lost or kept as a whole.
//
// # A read index that is too low
//
// A read index that is too low by one goes unnoticed, because the member receives the missing entry before it responds.
//
// # What a seed repeats
//
// A seed determines the configuration and the steps. With Go's ordinary runtime, it does not determine the order of
// goroutines that are ready at the same moment, so two runs with the same seed soon differ. The gate,
// `make replay SEED=7` and `make simulate` build this package with a changed runtime, in which the seed determines
// every event; see tests/support/replay.
//
// Runs with the race detector, with UPKEEP_TEST_SECONDS or with UPKEEP_TEST_SEED use the ordinary runtime. A rare
// failure that only they show may need several runs:
//
//	UPKEEP_TEST_SEED=1234 go test ./tests/simulation -count=20
//
// A violation is stored in a directory below UPKEEP_TEST_ARTIFACTS, or in a temporary one, with the history, a report
// and porcupine's picture. This command checks such a history again:
//
//	UPKEEP_HISTORY=<directory> go test ./tests/support/linearizability -run '^TestHistory$'
//
// -run TestSimulation/day selects the runs of one kind. UPKEEP_TEST_SECONDS sets for how long the test tries new seeds.
// Such a search prints the totals at the end.
package simulation
