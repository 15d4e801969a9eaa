package vfs

// Overwriting says how a file system overwrites a part of a file.
type Overwriting int

const (
	// InPlace needs no free space.
	InPlace Overwriting = iota
	// CopiesBlocks writes to new blocks, and frees the old ones a little later. ZFS does this.
	CopiesBlocks
	// KeepsExtents also writes to new blocks, but frees an old extent only once all of it has been overwritten. Btrfs
	// does this, so scattered writes take up space for as long as the file exists.
	KeepsExtents
)
