package joining

// The files founding_*.go decide when machines without data found a cluster together. They use neither the network nor
// a clock: package boot asks the other machines, and acts on the decisions.
//
// Three machines are started with the same list of three entries. Each of them has a random ID on its disk. The first machine does this
// again and again:
//
//	ask       It asks all entries of the list what they are. One of them is the machine itself.
//	decide    Decide returns Found if all three have no data and the same list. The three IDs, names and URLs are the Set.
//	collect   Machine.Collect stores the set on the disk.
//	confirm   It asks the others whether they have stored exactly the same set. Machine.Confirm answers this.
//	found     If all have, Machine.Found writes the log of the new cluster.
//
// The IDs of the cluster and of its members are derived from the set, so all machines that found the same set are members of the same cluster.
// It does not matter who is first. A machine that was interrupted learns from a member that a set with its own ID was founded, and founds it,
// too (Machine.Follow). A machine that is not in the set, because it has lost its disk, joins the cluster like any other newcomer
// (Machine.Join).
//
// # Why there are never two clusters
//
// Two sets of the same machines differ by the ID of at least one disk. Let T be the older set: it contains a disk that was lost before the new
// disk in the set S existed.
//
// To found S, its first founder needs the confirmation of every machine in the list, and gets it after the loss. A machine that has founded T
// refuses. A machine that confirms S has replaced T with S in its state, which ends its attempt to found T. A new attempt needs the confirmation of
// the lost disk. So once S can be founded, T can not.
//
// If the members of a cluster are no longer in the list, the machines in the list must not found another one. Package boot prevents this: members
// call the machines at which they expect other members, and a machine that was called asks them, too. It joins them if they have
// the same list, and so never joins a cluster that only knew the previous owner of its address.
//
// This requires that all machines have the same list. If an operator starts some of them with a shorter list at the very moment of the founding,
// a machine may found a cluster alone. It never finds a majority, so it acknowledges nothing, and package selfcheck lets it join the others.
