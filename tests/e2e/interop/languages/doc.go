// Package languages has examples of tests against a cluster in virtual time, for programs in several languages. Each folder is
// complete and can be copied: a small scheduler and its test. The tests of this package run the examples for Go, Node, Python,
// Java and the shell.
//
// The folder services has examples that use the packages in packaging/testing. The tests of this package also check these packages, and
// generate their methods from the table of verbs.
//
// docs/testing-any-language.md explains the examples.
package languages
