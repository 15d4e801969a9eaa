// Package install installs the results of `make dist` and uses them:
//
//	make test-dist
//
// It is meant for releases and is not part of `make test`, because it compiles both programs again and boots whole
// systems. UPKEEP_DIST names the directory with the results; without it, all tests are skipped. Tests that need a
// missing program, such as systemd-nspawn or podman, are skipped too.
package install
