package links

// running returns the names of the running members by process ID.
func (n *Network) running() map[int]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	processes := map[int]string{}
	for name, pid := range n.mu.pids {
		if p := pid(); p != 0 {
			processes[p] = name
		}
	}
	return processes
}
