// Package config contains the settings of a server, and reads them from flags, environment variables or a config file.
//
// Each setting comes from exactly one source:
//
//	upkeep --name m1 --quota-backend-bytes=16777216           flags
//	ETCD_NAME=m1 upkeep --quota-backend-bytes=16777216        flags and environment; setting one option in both is an error
//	upkeep --config-file m1.yaml                              a file; etcd's flags and variables are then ignored
//
// The options have the names, defaults and units of etcd's. Options that etcd does not have use the prefix UPKEEP_ in the environment
// instead of ETCD_. A program, such as a test, starts from the defaults:
//
//	cfg := config.Default()
//	cfg.Name, cfg.DataDir = "m1", dir
//	cfg.Complete()              // derives the settings that were left empty, here --initial-cluster
//	err := cfg.Validate()       // returns errors that name the invalid flags
//
// Options of etcd that cannot have an effect in this server are accepted with a warning (Config.Warnings), so that existing command lines
// keep working. All other options have an effect, and unknown flags are errors. So is an unknown variable or key
// that is meant for Upkeep; the others are ignored with a warning, because etcd ignores them.
package config
