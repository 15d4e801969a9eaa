package auth

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// Batch collects the writes of one log entry. It takes ownership of the slices. *backend.Batch implements it.
type Batch interface {
	Put(bucket schema.Bucket, key, value []byte)
	Delete(bucket schema.Bucket, key []byte)
}

// Config configures a Store.
type Config struct {
	// Tokens is the parsed value of --auth-token; see ParseTokens. The zero value selects simple tokens.
	Tokens Tokens
	// SimpleTTL is the lifetime of a simple token after its last use. The default is 5 minutes.
	SimpleTTL time.Duration
	// BcryptCost is the cost of hashing a password. The default is 10.
	BcryptCost int
	// Applied returns the index of the last log entry that this member has applied. The store compares it with the index in an unknown
	// token, to find out whether the token was issued by a later entry.
	Applied func() uint64
	// CatchUp blocks until this member has applied all entries that were committed before the call.
	CatchUp func(ctx context.Context) error
	// Lineage returns the lineage of the cluster, or 0 while it is unknown.
	Lineage func() uint64
	Logger  *zap.Logger
}

// Store contains the replicated users and roles, and the tokens of this member. It also writes the users and roles to etcd's
// buckets.
//
// Enable, Disable, Authenticated, Reload, Adopt, and the methods that change users and roles may be called only on the
// apply goroutine. All other methods are safe for concurrent use. They read the latest published state without locks.
type Store struct {
	cfg     Config
	current atomic.Pointer[state]
	simple  simpleTokens
	signed  *signedTokens // nil unless tokens are JWTs
	hashing hashers

	original *Store // the store whose method Draft has returned this one, or nil

	backend *backend.Backend
	renewed chan []UsedToken // capacity 1; see Renewed
	changed chan struct{}    // capacity 1; see Changed

	open  context.Context // ends when the store is closed
	close context.CancelFunc
	wg    sync.WaitGroup // for the goroutine that runs sweep
}

// Identity is the user of a request, and the auth revision at which the user was authenticated. The
// zero Identity means that the request has no user.
type Identity struct {
	Username string
	Revision uint64
}

// Open loads the store from b. If the store is new, it writes the first auth revision. The caller must call Close.
func Open(b *backend.Backend, cfg Config) (*Store, error) {
	s, err := newStore(cfg)
	if err != nil {
		return nil, err
	}
	s.backend = b
	view := b.View()
	err = s.Reload(view)
	fresh := err == nil && !hasRevision(view)
	view.Close()
	if err != nil {
		return nil, err
	}
	if fresh {
		batch := b.Begin()
		writeRevision(batch, s.Revision())
		batch.Commit(0, 0)
	}
	s.wg.Go(s.sweep)
	return s, nil
}

func newStore(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg.withDefaults(), renewed: make(chan []UsedToken, 1), changed: make(chan struct{}, 1)}
	s.open, s.close = context.WithCancel(context.Background())
	s.simple.init(s.cfg.SimpleTTL)
	s.hashing.atOnce = passwordsAtOnce
	var err error
	if s.cfg.Tokens.Kind == JWT {
		s.signed, err = newSignedTokens(s.cfg.Tokens)
	}
	return s, err
}

func (c Config) withDefaults() Config {
	if c.SimpleTTL <= 0 {
		c.SimpleTTL = DefaultSimpleTTL
	}
	if !ValidBcryptCost(c.BcryptCost) {
		c.BcryptCost = DefaultBcryptCost
	}
	if c.Logger == nil {
		c.Logger = zap.NewNop()
	}
	if c.Applied == nil {
		c.Applied = func() uint64 { return 0 }
	}
	if c.Lineage == nil {
		c.Lineage = func() uint64 { return 0 }
	}
	if c.CatchUp == nil {
		c.CatchUp = func(context.Context) error { return nil }
	}
	return c
}

func hasRevision(view *backend.View) bool {
	found := false
	start, end := schema.KeyRange(schema.AuthRevision)
	// The callback cannot fail, and load has already read this bucket.
	_ = view.ScanBucket(schema.Auth, start, end, func(_, _ []byte) error { found = true; return nil })
	return found
}

// Close stops the goroutine of the store, and waits for it.
func (s *Store) Close() {
	s.close()
	s.wg.Wait()
}

// Reload reads the state and the simple tokens again after a state transfer has replaced the database.
func (s *Store) Reload(view *backend.View) error {
	draft, err := s.Draft(view)
	if err != nil {
		return err
	}
	s.Adopt(draft)
	return nil
}

// Enabled reports whether authentication is on. It costs one atomic load.
func (s *Store) Enabled() bool { return s.current.Load().enabled }

// Revision returns the auth revision. It starts at 1, and each change increments it.
func (s *Store) Revision() uint64 { return s.current.Load().revision }

// Status returns the results of Enabled and Revision for the same state.
func (s *Store) Status() (enabled bool, revision uint64) {
	now := s.current.Load()
	return now.enabled, now.revision
}

// Enable turns authentication on. The user root must exist and have the role root. The role root need not be created.
func (s *Store) Enable(b Batch) error {
	now := s.current.Load()
	if now.enabled {
		return nil
	}
	root := now.users[rootName]
	switch {
	case root == nil:
		return ErrRootUserMissing
	case !root.root:
		return ErrRootRoleMissing
	}
	next := *now // the maps can be shared, because they are not modified
	next.enabled = true
	b.Put(schema.Auth, []byte(schema.AuthEnabled), []byte{1})
	s.set(&next)
	s.cfg.Logger.Info("enabled authentication", zap.Uint64("auth-revision", next.revision))
	return nil
}

// Disable turns authentication off. All simple tokens become invalid.
func (s *Store) Disable(b Batch) {
	now := s.current.Load()
	if !now.enabled {
		return
	}
	next := *now
	next.enabled = false
	b.Put(schema.Auth, []byte(schema.AuthEnabled), []byte{0})
	s.simple.drop(b, func(*simpleToken) bool { return true })
	s.publish(b, &next)
	s.cfg.Logger.Info("disabled authentication", zap.Uint64("auth-revision", next.revision))
}

// publish increments the revision of a new state, writes the revision to b, and makes the state current.
func (s *Store) publish(b Batch, state *state) {
	state.revision++
	writeRevision(b, state.revision)
	s.set(state)
}

// set makes a state current, and signals the change.
func (s *Store) set(state *state) {
	s.current.Store(state)
	routine.Signal(s.changed)
}

// Changed returns a channel that receives a value after users, roles or the result of Enabled have changed. Several changes may share one
// value. The channel is meant for a single receiver.
func (s *Store) Changed() <-chan struct{} { return s.changed }

func writeRevision(b Batch, revision uint64) {
	b.Put(schema.Auth, []byte(schema.AuthRevision), schema.Uint64(revision))
}
