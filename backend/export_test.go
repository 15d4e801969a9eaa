package backend

// FailingDirectorySync returns cfg for a backend that opens, but whose later syncs of the directory fail with err.
func FailingDirectorySync(cfg Config, err error) Config {
	cfg.syncDir = afterOpen(err)
	return cfg
}
