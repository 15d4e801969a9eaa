package metrics

func usedDescriptors() int { return 0 }

// DescriptorLimit returns 0, which means that the limit is unknown.
func DescriptorLimit() uint64 { return 0 }
