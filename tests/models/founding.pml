/*
 * A cluster that looks after its own members: server/cluster/joining, server/maintenance/members.go, server/cluster/reconfig/replace.go
 *
 * Machines 1, 2 and 3 are started with --join and the same list. They ask each other until they can found a cluster. Machine 4 joins this
 * cluster as a standby, and replaces a lost voter. At any time, a machine may stop, return, or lose its disk. The model checks:
 *
 *   ONE        There are never two clusters, not even if one of them has no leader.
 *   WRITES     No acknowledged write is lost: every leader has all committed entries.
 *   MAJORITY   A majority of the voters runs, as long as a majority of the three voters from before a replacement runs. So the cluster
 *              never depends on the standby before the replacement is complete.
 *
 * What is simplified, and why no behaviour is lost:
 *
 *   - There are no messages. A machine asks each of the others in a separate step, so an answer may be outdated when the machine uses it.
 *   - Raft is a single step, in which a leader and one more member commit an entry. lost_log.pml shows that raft behaves like this, also
 *     while the voters change. A learner has always caught up, because the cluster promotes it only then.
 *   - There is no clock. The cluster may replace a voter as soon as it has stopped, and the voter may return at any time.
 *   - A directory is never replaced by an old copy of it. lost_log.pml covers this case.
 */

#ifndef FAILURES
#define FAILURES 2 /* how often a machine stops or loses its disk */
#endif
#ifndef ENTRIES
#define ENTRIES 3 /* the length of the log */
#endif
#ifndef FOUNDED
#define FOUNDED false /* machines 1, 2 and 3 have already founded a cluster; this leaves out most of the states */
#endif

/* Each disk has an ID: 1 to 4 for the first disks of the machines, and 5 to 8 for the next ones. A set of disks is a set of bits. */
#define bit(id)         (1 << ((id) - 1))
#define one(set, id)    ((set) >> ((id) - 1) & 1)
#define size(set)       (one(set, 1) + one(set, 2) + one(set, 3) + one(set, 4) + one(set, 5) + one(set, 6) + one(set, 7) + one(set, 8))
#define most(set, all)  (2 * size((set) & (all)) > size(all))

bool emptied[5];   /* the machine has its second disk */
byte running = 15; /* the disks of the machines that run */
#define disk(m) bit(m + 4 * emptied[m])
#define runs(m) ((running & disk(m)) != 0)

/* Machines without data (founding.Machine). */
byte seen[5];      /* the disks without data that have answered */
byte collected[5]; /* the latest complete set, which is stored on the disk */
byte confirmed[5]; /* the disks that have confirmed this set */

/* Members. */
byte founders[5]; /* the set with which the member's cluster was founded. It identifies the cluster. 0 means that there is no data */
byte length[5];   /* of the log */
byte inForce[5];  /* the voters, according to this log */

/* The cluster that has a leader. */
byte cluster;   /* its founders; 0 before the first election */
byte committed; /* the length of its log */
byte voters;    /* after the last committed entry */
byte before;    /* the latest set of three voters */

/* become: m becomes a member of the cluster with these founders; 0 means that it loses its data. */
inline become(m, set) {
	founders[m] = set; inForce[m] = set; length[m] = 0;
	seen[m] = 0; collected[m] = 0; confirmed[m] = 0
}

/* ask: m asks o what it is. If o is a member that expects m as a founder, m founds the same cluster (Machine.Follow). */
inline ask(m, o) {
	d_step {
		founders[m] == 0 && m != o && runs(m) && runs(o) && (seen[m] & disk(o)) == 0 ->
		if
		:: founders[o] == 0 -> seen[m] = seen[m] | disk(o)
		:: (founders[o] & inForce[o] & disk(m)) != 0 -> become(m, founders[o]); printf("%d founds the same cluster as %d\n", m, o)
		:: else
		fi;
		if
		:: size(seen[m]) == 2 && collected[m] != (seen[m] | disk(m)) ->
			collected[m] = seen[m] | disk(m); confirmed[m] = disk(m); seen[m] = 0;
			printf("%d collects the disks %d\n", m, collected[m])
		:: size(seen[m]) == 2 && collected[m] == (seen[m] | disk(m)) -> seen[m] = 0 /* nothing has changed */
		:: else
		fi
	}
}

/* confirm is Machine.Confirm of o. */
inline confirm(m, o) {
	d_step {
		collected[m] != 0 && runs(m) && runs(o) && (confirmed[m] & disk(o)) == 0 && founders[o] == 0 && collected[o] == collected[m] ->
		confirmed[m] = confirmed[m] | disk(o)
	}
}

/* belongs: o has no data, or is a member of the same cluster as m. */
#define belongs(o, m) (founders[o] == 0 || founders[o] == founders[m])

/* found is Machine.Found. */
inline found(m) {
	d_step {
		collected[m] != 0 && confirmed[m] == collected[m] && runs(m) ->
		printf("%d founds a cluster of the disks %d\n", m, collected[m]); become(m, collected[m]);
		assert(belongs(1, m) && belongs(2, m) && belongs(3, m) && belongs(4, m)) /* ONE */
	}
}

/* leads: m can lead its cluster and commit an entry, because o has stored it, too. */
#define leads(m, o) (committed < ENTRIES && founders[m] != 0 && founders[o] == founders[m] && runs(m) && runs(o) && \
	length[m] >= length[o] && (inForce[m] & disk(m)) != 0 && most(disk(m) | disk(o), inForce[m]))

inline commit(m, o, next) {
	assert(length[m] == committed); /* WRITES */
	cluster = founders[m]; committed++; voters = next;
	length[m] = committed; inForce[m] = voters; length[o] = committed; inForce[o] = voters;
	if :: size(voters) == 3 -> before = voters :: else fi;
	printf("%d leads, and commits entry %d together with %d; the voters are %d\n", m, committed, o, voters);
	assert(most(running, voters)) /* MAJORITY */
}

inline write(m, o) { d_step { leads(m, o) -> commit(m, o, inForce[m]) } }

/* A standby is a learner that runs. */
#define standby(m, s) (founders[s] == founders[m] && runs(s) && (inForce[m] & disk(s)) == 0)
#define lost(m)       (inForce[m] & ~running)
#define first(set)    ((set) & -(set))
#define exchanged     (emptied[1] | emptied[2] << 1 | emptied[3] << 2 | emptied[4] << 3) /* the first disks of machines that have the second */

/* remove: the leader removes a lost voter, if a standby can replace it, or if its machine wants to join again with an empty disk. */
inline remove(m, o) {
	d_step {
		leads(m, o) && size(inForce[m]) == 3 && lost(m) != 0 &&
		((first(lost(m)) & exchanged) != 0 || standby(m, 1) || standby(m, 2) || standby(m, 3) || standby(m, 4)) ->
		commit(m, o, inForce[m] & ~first(lost(m)))
	}
}

inline promote(m, o, s) {
	d_step {
		leads(m, o) && size(inForce[m]) < 3 && standby(m, s) ->
		commit(m, o, inForce[m] | disk(s)); length[s] = committed; inForce[s] = voters
	}
}

/* join: a machine without data becomes a learner. Before that, its previous disk must have been removed from the cluster. */
inline join(m) {
	d_step {
		founders[m] == 0 && cluster != 0 && runs(m) && (voters & (bit(m) | disk(m))) == 0 ->
		become(m, cluster); length[m] = committed; inForce[m] = voters; printf("%d joins the cluster\n", m)
	}
}

/* mayFail: without m, a majority of the three voters from before a replacement runs. One that was removed and has returned does not count. */
byte failures;
#define mayFail(m) (failures < FAILURES && runs(m) && (cluster == 0 || most(running & voters & ~disk(m), before)))

inline changeDisk(m) { running = running & ~disk(m); emptied[m] = true; running = running | disk(m); become(m, 0) }

inline loseDisk(m) {
	d_step {
		mayFail(m) && !emptied[m] ->
		failures++; changeDisk(m); printf("%d loses its disk\n", m);
		assert(cluster == 0 || most(running, voters)) /* MAJORITY */
	}
}

inline stop(m) {
	d_step {
		mayFail(m) && cluster != 0 ->
		failures++; running = running & ~disk(m); printf("%d stops\n", m);
		assert(most(running, voters)) /* MAJORITY */
	}
}

inline startAgain(m) { d_step { !runs(m) -> running = running | disk(m); printf("%d starts again\n", m) } }

/* setAside: a founder that was removed and has returned begins anew. */
inline setAside(m) {
	d_step {
		runs(m) && !emptied[m] && founders[m] != 0 && founders[m] == cluster && (cluster & disk(m)) != 0 && (voters & disk(m)) == 0 ->
		changeDisk(m); printf("%d sets its data aside\n", m)
	}
}

#define each(step, m) step(m, 1) :: step(m, 2) :: step(m, 3)

proctype machine(byte m) {
	end: do
	:: m <= 3 -> if :: each(ask, m) :: each(confirm, m) :: found(m) fi
	:: each(write, m) :: write(m, 4)
	:: each(remove, m) :: remove(m, 4)
	:: promote(m, 1, 2) :: promote(m, 1, 3) :: promote(m, 1, 4)
	:: promote(m, 2, 1) :: promote(m, 2, 3) :: promote(m, 2, 4)
	:: promote(m, 3, 1) :: promote(m, 3, 2) :: promote(m, 3, 4)
	:: promote(m, 4, 1) :: promote(m, 4, 2) :: promote(m, 4, 3)
	:: join(m)
	:: loseDisk(m) :: stop(m) :: startAgain(m) :: setAside(m)
	od
}

init {
	d_step { if :: FOUNDED -> become(1, 7); become(2, 7); become(3, 7) :: else fi }
	atomic { run machine(1); run machine(2); run machine(3); run machine(4) }
}
