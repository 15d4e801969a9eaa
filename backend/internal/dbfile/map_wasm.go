package dbfile

// MostBytes is the maximum size of a database. WebAssembly cannot map files, so each open database has a buffer of this size.
const MostBytes = 64 << 20

// Go reports the 64 KiB of a page of WebAssembly. The files of the playground should look like those of most servers.
func init() { NewPageBytes = 4096 }
