module github.com/upkeep-kv/upkeep/packaging/testing/go

go 1.22
