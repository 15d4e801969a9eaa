package boltfile

const (
	PageHeaderBytes, ElementBytes, MetaBytes = pageHeaderBytes, elementBytes, metaBytes
	NoFreeList, LongFreeList                 = noFreeList, longFreeList
	FlagLeaf, ListedPages                    = flagLeaf, listedPages
)

// Meta is a boltMeta with exported fields.
type Meta struct{ Offset, PageSize, Root, FreeList, Pages, Txid uint64 }

func NewestMeta(file []byte) *Meta {
	m := newestMeta(file)
	return &Meta{m.offset, m.pageSize, m.root, m.freeList, m.pages, m.txid}
}

func (m *Meta) Put(data []byte) {
	(&boltMeta{m.Offset, m.PageSize, m.Root, m.FreeList, m.Pages, m.Txid}).put(data)
}
