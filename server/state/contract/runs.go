package contract

import "time"

// DefaultRunTimeout is the timeout of a run whose request has none. Releases up to 0.11.0 store it like any other, and
// their upkeepctl sends it if --timeout is not given. So a timeout of exactly this length always counts as the default.
const DefaultRunTimeout = time.Hour
