// Package pace lets background work use the capacity that requests leave unused, and more if it would otherwise fall
// behind.
//
// # A worked example
//
// The server reports every request and every sync of its log to one Governor:
//
//	g.Begin()
//	...                               // serve a put
//	g.End(pace.Write, 1800*time.Microsecond)
//	g.Synced(900 * time.Microsecond)  // the log's fdatasync
//
// Every long task works in pieces. After each piece, its Job decides how long the task rests, and
// how large the next piece is:
//
//	job := g.Start(pace.Sizes{First: 1000, Least: 100, Most: 50000})
//	defer job.Close()
//	for !done {
//		done = deleteSome(job.Size())
//		if err := job.Rest(ctx); err != nil {
//			return err
//		}
//	}
//
// Without requests, pieces are large and the task does not rest. With requests, the task at first
// works for about 1.5 ms at a time, and rests for almost six times as long. Both times are then
// adapted to the latencies of the requests.
//
// Suppose that puts take 2 ms, and 99% of them less than 4 ms, while no piece is running. The
// governor compares these undisturbed requests with the disturbed ones, which arrive during a piece
// or just after it. It slows the work down in each of these cases:
//
//   - At least two disturbed requests, and more than 2% of them, take longer than 6 ms.
//   - Latencies above 12 ms occur only in disturbed requests, or more than twice as often in these
//     as in the others.
//   - The median of the disturbed requests is more than 1.5 times that of the others.
//
// The length of the pieces and their share of the time are then reduced by a third, down to 0.5 ms
// and 5%. Otherwise they grow again step by step, up to 5 ms and 40%. If there are fewer than 200
// requests per second, the work gets an even larger share.
//
// A disk can become much slower from one moment to the next. The governor therefore does not wait
// for this comparison if a sync of the log takes more than three times as long as usual. Suppose
// that syncs take 1 ms, and one takes 24 ms, which is 20 ms more than the limit of 4 ms. Every job
// then rests as if it had worked for these 20 ms: for 113 ms. If the disk stays slow, each job
// continues with a piece per second. After a while, the slow syncs are the usual ones.
//
// A piece disturbs requests less if it runs on a thread that the kernel stops as soon as another
// thread needs the processor. Therefore the part of a piece that needs the processor is passed to Do:
//
//	err := job.Do(func() error { return deleteSome(job.Size()) })
//
// Do uses such a thread only if the process does nothing but serve a member, and only while the
// machine has time to spare. If a piece has to wait 20 ms for a processor, the following pieces run
// on normal threads for a minute. If Go has only one processor, it gets a second one while there is
// background work.
//
// # Keeping up
//
// Clients that never rest leave no capacity, and their writes are what makes the work necessary. So each write gives
// the running jobs a claim to some time, whatever the latencies are, just as an allocation in Go must assist the
// garbage collector. This claim is only an estimate. A task that must not fall behind therefore also has a Debt: every
// write adds its size, and the task pays with its progress. Suppose that a debt of 100 MB is allowed. At 50 MB, jobs
// get half of the time, and at 100 MB all of it. Above that, Governor.Delay slows down the writes until the debt stops
// growing. The less room is left below the quota, the less debt is allowed.
//
// # Which requests are compared
//
// A request is disturbed if a piece was running when the request arrived, or had ended less than
// 5 ms before. All others form the baseline. Even a job that runs for an hour rests between its
// pieces. The baseline is therefore updated all the time, and follows changes of the load. Reads,
// writes and syncs are compared separately, because their proportions change. Jobs that run at the
// same time divide the time for background work between them.
//
// Reporting a request costs two atomic additions, and reading the clock if the request took long or was
// the last one in progress. It takes no lock and allocates nothing.
// The latencies are evaluated when a job starts or rests.
package pace
