// Package etcdsource locates the source files of etcd and of its libraries, in the reference version. Labs and the
// manual name such files:
//
//	f, ok := etcdsource.Find("server/storage/mvcc/index.go")
//	f.URL()    // https://github.com/etcd-io/etcd/blob/v3.7.5/server/storage/mvcc/index.go
//	f.Module() // go.etcd.io/etcd/server/v3@v3.7.5
//	f.Path     // storage/mvcc/index.go
package etcdsource

import "strings"

// module is a Go module of the project etcd. TestUpstreamVersions compares the versions with those of the etcd that the tests run.
type module struct {
	prefix  string // of the names of its files in labs
	path    string
	version string
	// repository belongs to github.com/etcd-io, and has the module in the directory dir.
	repository, dir string
}

const etcdVersion = "v3.7.5"

var modules = []module{
	{"server/", "go.etcd.io/etcd/server/v3", etcdVersion, "etcd", "server/"},
	{"etcdutl/", "go.etcd.io/etcd/etcdutl/v3", etcdVersion, "etcd", "etcdutl/"},
	{"go.etcd.io/raft/v3/", "go.etcd.io/raft/v3", "v3.7.0", "raft", ""},
	{"go.etcd.io/bbolt/", "go.etcd.io/bbolt", "v1.5.1", "bbolt", ""},
}

func (m module) url() string {
	return "https://github.com/etcd-io/" + m.repository + "/blob/" + m.version + "/" + m.dir
}

// File is a source file.
type File struct {
	Path   string // within the module
	module module
}

// Find returns the file that a lab names. It reports whether the file belongs to a known module. If it does not, only its URL is valid,
// and leads to etcd's repository.
func Find(name string) (File, bool) {
	for _, m := range modules {
		if path, ok := strings.CutPrefix(name, m.prefix); ok {
			return File{path, m}, true
		}
	}
	return File{name, module{repository: "etcd", version: etcdVersion}}, false
}

// FindURL is the inverse of [File.URL]. It reports whether url belongs to the reference version of a known module.
func FindURL(url string) (File, bool) {
	for _, m := range modules {
		if path, ok := strings.CutPrefix(url, m.url()); ok {
			return File{path, m}, true
		}
	}
	return File{}, false
}

// Name is the inverse of [Find].
func (f File) Name() string { return f.module.prefix + f.Path }

// URL returns the address at which a browser shows the file.
func (f File) URL() string { return f.module.url() + f.Path }

// Module returns the path and the version of the file's module. This is an argument for `go mod download`, and also the name of the
// module's directory in Go's cache.
func (f File) Module() string { return f.module.path + "@" + f.module.version }
