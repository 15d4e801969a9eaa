package config

// surviveClosedPipes does nothing, because a browser tab has no signals.
func surviveClosedPipes() {}
