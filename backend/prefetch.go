package backend

import "github.com/upkeep-kv/upkeep/backend/internal/boltfile"

// Prefetcher loads the pages of a large file ahead of a long scan of the bucket Key, which may use several views. The
// zero value is ready to use. If the scan skips keys, set the field Wanted. The caller must call Close.
type Prefetcher = boltfile.Prefetcher

// Prefetch makes Scan and ScanValues use p, which may be nil. Only one goroutine may use the view from then on.
func (v *View) Prefetch(p *Prefetcher) { v.ahead = p }
