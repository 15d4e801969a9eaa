// This part of the package calls members that run etcd, on their client ports. Members that run etcd do not tell each other the size of their
// databases, and cannot ask each other for a defragmentation. So when the leader maintains such members, it acts as their client:
//
//	connect      connects to a client URL that the member has published, with the certificates of this member's client port
//	Status       checks that the URL does not lead to another member, as localhost might, and returns the size of the file
//	Range        reads one key without a quorum, to check for a running defragmentation, during which etcd answers no reads
//	Defragment   returns when the defragmentation is complete
//
// Each call uses its own connection, because there are only a few calls per minute.

package peers
