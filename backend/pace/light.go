package pace

// A load is light up to lightPerSecond requests per second, or writes that claim as much time as these.
const lightPerSecond = 1000

// HasSpareProcessor reports whether background work may use a second processor, and needs no rests. This is so on an
// idle member, and under a light load as long as no requests queue up and the database is in memory.
//
// A rest helps only the requests that arrive during it. Under a light load, most rests see none, and the next request
// waits for at most one chunk on the disk in any case. If chunks do delay requests, for example on a slow disk, then
// several requests are in progress at a time, and the rests return. The row modest of tests/e2e/bench shows the gain
// and the latencies.
//
// If the database is not in memory, a request reads several pages one after the other, and each of them waits for a
// chunk. A job without rests then uses up the limits of a cloud volume; the row cloud shows this.
func (g *Governor) HasSpareProcessor() bool {
	if g.Idle() {
		return true
	}
	// Members that share a process do not know each other's requests, and a simulation must not depend on the machine.
	if g == nil || !g.ownProcess || g.cpuLimit.isSet() || g.diskReads.Recent() {
		return false
	}
	leavesProcessor := max(g.jobs.Load(), 1) < int64(processors())
	return leavesProcessor && g.inFlight.Load() <= 1 && g.load() <= lightPerSecond
}

// load returns the requests per second. A follower may get none, so the writes that it applies count as well.
func (g *Governor) load() float64 {
	writes := g.ledger.claimed.perSecond() / float64(changeClaim)
	return max(g.requests.perSecond(), writes)
}
