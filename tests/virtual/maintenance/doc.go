// Package maintenance tests the behavior of maintenance. The scripts in testdata also serve as its description. Each
// covers one subject, with explanations, the commands of an operator, and their expected output.
//
// Every script runs on a cluster in virtual time (TestUpkeep) and on real etcd processes (TestEtcd). The output must be
// the same, unless a line says why it differs. Package tests/support/scenario explains the scripts.
//
// To update the expected output, run `go test ./tests/virtual/maintenance -run TestUpkeep -rewrite`. For a line that
// differs, this updates only the output of Upkeep, and TestEtcd only that of etcd.
package maintenance
