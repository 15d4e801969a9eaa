package main

// platformMutations break code that exists only for Windows. The tests that catch them need Wine.
func platformMutations() []mutation {
	tests := []suite{{"tests/smoke", "TestWindows"}}
	return []mutation{{
		what:    "Windows: an open file cannot be renamed",
		file:    "backend/vfs/os_windows.go",
		old:     "h, err := windows.CreateFile(path, access, share,",
		mutated: "h, err := windows.CreateFile(path, access, share&^windows.FILE_SHARE_DELETE,",
		tests:   tests,
	}, {
		what:    "Windows: a replaced database file is not deleted",
		excuse:  needsOthers,
		file:    "backend/file_windows.go",
		old:     "	b.current.aside = aside\n",
		mutated: "",
		tests:   tests,
	}, {
		what:    "Windows: members continue to run after upkeep local has ended",
		file:    "cmd/upkeep/child/bind_windows.go",
		old:     "windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE",
		mutated: "0",
		tests:   tests,
	}}
}
