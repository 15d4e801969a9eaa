package trust

// Expectation describes the changes that bucket Key must contain. It returns a check for the entries after the given
// key, or for all entries if the key is nil.
type Expectation func(after []byte) ChangeCheck

// ChangeCheck receives consecutive entries of bucket Key. Its errors describe a change that is wrong or missing.
type ChangeCheck interface {
	Next(k, v []byte) error
	// End is called after the last entry of a file that must have the changes up to the given main revision.
	End(revision int64) error
	// Complete reports whether there is a checksum for every change.
	Complete() bool
}

// Expect sets the source of the expectations; see backend.Backend.Expect.
func (s *State) Expect(expect func() Expectation) { s.expect.Store(&expect) }

// expectation returns the expectation for the committed states. It accepts everything if Expect was not called.
func (s *State) expectation() Expectation {
	if expect := s.expect.Load(); expect != nil {
		return (*expect)()
	}
	return func([]byte) ChangeCheck { return anyChanges{} }
}

type anyChanges struct{}

func (anyChanges) Next(_, _ []byte) error { return nil }
func (anyChanges) End(int64) error        { return nil }
func (anyChanges) Complete() bool         { return false }
