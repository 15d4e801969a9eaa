/*
 * A cluster that knows its own members: server/cluster/selfcheck/removal.go, raftnode/transport/addressee.go, server/cluster/boot, server/cluster/joining
 *
 * Machines 1, 2 and 3 are the voters of a cluster, and machine 4 has no data. Disks are lost, damaged, copied and restored, a stranger gets the
 * address of a voter, and the flags for forcing a new cluster stay in the settings of machine 1.
 * The four rules in the comment of server/cluster/lineage are marked below. The model checks:
 *
 *   WRITES    A cluster that has the disks of a majority of its voters never loses this majority because a member sets its data aside.
 *   VOTER     A voter never counts as answering because another machine has its address, or another cluster has its ID.
 *   FORCING   A member is forced only if no majority answers, and with --force-new-cluster-on only if none is intact.
 *   RECOVERY  --force-new-cluster acts if no other machine answers, also at the operator's second attempt.
 *   SILENCE   A forgotten flag acts only if the other voters cannot be a majority, whichever machines are silent.
 *   SPLIT     Members that start beside a forced successor that has a majority give the old cluster none.
 *   MEMORY    A member that was held takes no writes while a member that its successor had at that time answers,
 *             unless the successor has no majority, or the old cluster no longer has the forced member.
 *   LEFTOVER  A cluster without a majority holds nobody.
 *   CHOICE    Once the old cluster no longer has the forced member, nobody who reaches an up-to-date member is held.
 *   AGAIN     A member that was held is not forced by a flag that was already there.
 *   EXIT      The step that a held member names leads back to writes.
 *   RUNNING   A forced copy at another address holds no member back.
 *   CONSENT   A machine becomes a member only of a cluster that it was told to join, and that admits machines.
 *
 * The invariants have real limits, see docs/recovery.md.
 * Each limit is a guard in the model. Without this guard, Spin shows the limit.
 *
 * What is simplified, and why no behaviour is lost:
 *
 *   - Raft is a single step, in which a majority changes the voters. There are no entries: a cluster stands for one history of acknowledged
 *     writes, and every majority of its voters has all of them. There are no learners, so a machine votes as soon as it has joined.
 *   - There is no clock. A machine that is off or cut off is silent. Any machines may be silent when a member is to be
 *     forced, or looks for its successor. In all other steps, all machines answer, because silence could only prevent
 *     the step. For the same reason, a member may believe the successors of its voters even while it reaches a majority.
 *     The time for which a flag waits for silent machines makes forcing rarer, and is left out. So is the time for
 *     which a member waits for a successor that may be starting.
 *   - A member that believes that an operator has removed it stops, and keeps its data. This is like a member that takes no more steps.
 *   - Copied disks that run elsewhere are like restored ones: they have the old IDs and another lineage. A different secret is like a
 *     different list. An old copy that runs in the place of its original is in lost_log.pml.
 */

#ifndef FAULTS
#define FAULTS 2 /* how often a disk is lost, damaged or restored, or the operator sets --force-new-cluster */
#endif
#ifndef CHANGES
#define CHANGES 2 /* how often a voter is added or removed */
#endif
#ifndef EARLIER
#define EARLIER false /* machine 1 runs etcd or Upkeep 0.3.0 at first, so the cluster has no lineage */
#endif

/* The number of a machine is its address. Member IDs are 1 to 4 for founders, and 5 to 7 for members that join. A set is a set of bits. */
#define bit(n)         (1 << (n) >> 1)
#define has(set, n)    (((set) & bit(n)) != 0)
#define size(set)      (((set) * 2113665 & 17895697) % 15) /* counts up to 7 bits; a sum of them would be slow to compile */
#define most(set, all) (2 * size((set) & (all)) > size(all))
#define mayFail        (faults < FAULTS)

/* The clusters. Only STRANGE has a cluster ID of its own. Members cannot read these variables. */
mtype = { ORIGINAL, FORCED, RESTORED, STRANGE };
byte voters[5];

/* The machines. */
mtype cluster[5]; /* to which the data really belongs; 0 if there is no data */
mtype lineage[5]; /* 0 if the member has none */
byte id[5];
byte known[5];    /* the voters, according to the member's data */
byte removed[5];  /* the removed members, according to the member's data */
bool damaged[5];  /* the member has lost log entries, and knows it */
byte list[5];     /* the machines in --join */

byte at[8];       /* the address of each member ID */
byte leftBehind;  /* the members that the forcing has removed */
bool byEarlier;   /* an earlier release has forced, so this removal looks like one by an operator */
bool admits;      /* the members were started with --join, or the policy wants a number of voters */
byte faults, changes, joined;
byte remembered;  /* the machines of the successor, according to the disk of machine 2 */
byte met;         /* the same in reality, as of the times at which machine 2 was held */
byte survivor;    /* the member that was forced out of the original cluster */
byte lastForced;  /* the member that was forced out of the successor, or 0 */
bool byCluster;   /* the old cluster has replaced the forced member by itself */

byte heard = 15;  /* the machines that answer in this step */
byte answering;   /* the result of call */
byte v;           /* a temporary value */

/* ids: the member IDs of the machines o for which test(o, x) holds. */
#define ids(test, x)  (test(1, x) * bit(id[1]) | test(2, x) * bit(id[2]) | test(3, x) * bit(id[3]) | test(4, x) * bit(id[4]))
#define holds(o, c)   (cluster[o] == c)
#define intact(o, c)  (cluster[o] == c && !damaged[o])
#define healthy(c)    most(intact(1, c) * bit(id[1]) | intact(2, c) * bit(id[2]) | intact(3, c) * bit(id[3]) | intact(4, c) * bit(id[4]), voters[c])
#define runs(o)       (cluster[o] != 0 && !damaged[o])
#define outdated(o)   (known[o] != voters[cluster[o]])

/* proves: o completes a linearizable read. Its majority may include machines that are silent to the member that asks. */
#define proves(o) (runs(o) && !outdated(o) && has(known[o], id[o]) && healthy(cluster[o]))

/* fellow: o answers m as a member of the same cluster. A forced member tells those that it has left behind that it belongs to another one. */
#define sameLineage(o, m) (lineage[o] == lineage[m] || lineage[o] == 0 || lineage[m] == 0)
#define abandons(o, m)    (cluster[o] == FORCED && has(leftBehind, id[m]))
#define fellow(o, m)      (has(heard, o) && cluster[o] != 0 && (cluster[o] == STRANGE) == (cluster[m] == STRANGE) && sameLineage(o, m) && \
	(byEarlier || !abandons(o, m)) && !confused(o, m))

/* Limit: if the original cluster has no lineage, a forced one is recognized only by the members that it has left behind. */
#define confused(o, m) (EARLIER && cluster[o] != cluster[m] && !abandons(o, m))

inline become(n, c, l, i, set, gone) { cluster[n] = c; lineage[n] = l; id[n] = i; known[n] = set; removed[n] = gone; damaged[n] = false }
#define wipe(m) become(m, 0, 0, 0, 0, 0)

/* Rule 2: a call names the cluster, the lineage and the member v that it is meant for. All others refuse it. */
#define accepts(o, m) (fellow(o, m) && id[o] == v)

/* call: m calls the voters that it knows. */
inline call(m) {
	answering = 0;
	for (v : 1 .. 7) {
		if
		:: has(known[m], v) && runs(at[v]) && accepts(at[v], m) && !has(removed[at[v]], id[m]) ->
			if :: cluster[at[v]] != cluster[m] || id[at[v]] != v -> printf("%d takes machine %d for member %d\n", m, at[v], v) :: else fi;
			assert(cluster[at[v]] == cluster[m] && id[at[v]] == v); /* VOTER */
			answering = answering | bit(v)
		:: else
		fi
	}
}

/* change: if a majority answers, the leader m commits other voters. The others learn this later, or never. */
#define mayChange(m) (changes < CHANGES && proves(m))
inline change(n, next) { changes++; removed[n] = removed[n] | known[n] & ~(next); known[n] = next; voters[cluster[n]] = known[n] }

inline remove(m, r) {
	mayChange(m) && (r) != id[m] && has(known[m], r) -> call(m);
	if :: most(answering, known[m]) -> change(m, known[m] & ~bit(r)); printf("%d leads, and removes member %d\n", m, r) :: else fi
}

inline catchUp(m, o) {
	runs(m) && cluster[o] == cluster[m] && outdated(m) && !outdated(o) && !has(removed[m], id[m]) ->
	known[m] = known[o]; removed[m] = removed[o]; printf("%d catches up with %d\n", m, o)
}

/* Rule 4: m joins through a machine in its list, or through a caller with the same list. This member must admit machines.
 * Only a stranger has a list that contains nothing but itself. */
#define isAt(o, i, n) (has(known[o], i) && at[i] == n)
#define expects(o, n) (isAt(o, n, n) || isAt(o, 5, n) || isAt(o, 6, n) || isAt(o, 7, n)) /* o knows a voter with the address n */
#define trusts(m, o)  (has(list[m], o) || (expects(o, m) || has(list[o], m)) && list[o] == list[m])
inline join(m, o) {
	cluster[m] == 0 && joined < 3 && mayChange(o) && admits && trusts(m, o) -> call(o);
	if
	:: most(answering, known[o]) ->
		v = 5 + joined; joined++; at[v] = m; change(o, known[o] | bit(v)); become(m, cluster[o], lineage[o], v, known[o], removed[o]);
		printf("%d joins the cluster %e through %d, as member %d\n", m, cluster[m], o, v);
		assert(admits && list[m] != bit(m)) /* CONSENT */
	:: else
	fi
}

/* Rule 1: only the member's own majority can remove it. The member believes a majority of the other voters that it knows. It also believes one
 * member that proves a majority, unless the removal looks like one by an operator. */
#define others(m)       (known[m] & ~bit(id[m]))
#define accuses(o, m)   (fellow(o, m) && runs(o) && has(removed[o], id[m]))
#define confirmed(m)    most(ids(accuses, m), others(m))
#define replaced(o, m)  (accuses(o, m) && proves(o) && !abandons(o, m))
#define continues(o, m) (fellow(o, m) && proves(o))

/* If a member knows only one other voter, the same exception applies to this voter. */
#define misled(m) (byEarlier && size(others(m)) == 1)

inline setAside(m, o) {
	cluster[m] != 0 && (has(removed[m], id[m]) || (damaged[m] -> continues(o, m) : confirmed(m) && !misled(m) || replaced(o, m))) ->
	printf("%d sets its data aside\n", m);
	v = cluster[m]; answering = ids(holds, v); wipe(m);
	assert(most(ids(holds, v), voters[v]) || !most(answering, voters[v])) /* WRITES */
}

/* force: m continues alone, with the data of machine 1. So any other machine forces a copy. See also forceHeir. */
#define mayForce(m) (voters[FORCED] == 0 && cluster[1] == ORIGINAL && runs(1) && has(known[1], id[1]) && (m == 1 || cluster[m] == 0))
inline force(m, new) {
	survivor = id[1];
	leftBehind = others(1); voters[FORCED] = bit(id[1]); become(m, FORCED, new, id[1], bit(id[1]), removed[1] | leftBehind);
	printf("%d continues alone, with the data of member %d\n", m, id[m])
}

/* Rule 3: forcing makes a new lineage. The flag acts unless a majority answers, and always on a copy. */
bool flag, kept;
bool forgotten; /* the flag has made the original cluster, or has stayed while this one worked */
bool asked;     /* the member takes the flag for a request of the operator */
#define present(o, m) (fellow(o, m) && runs(o))
#define awake(o, c)   (has(heard, o) && intact(o, c))
#define hasLeader     most(ids(awake, ORIGINAL) & ~bit(id[1]), voters[ORIGINAL])
#define running       (hasLeader || size(known[1]) > 1 && most(ids(present, 1), known[1]))
#define othersSuffice most(ids(intact, ORIGINAL) & ~bit(id[1]), voters[ORIGINAL])
inline startWithFlag(m) {
	flag && (asked || m != 1) -> printf("%d starts with --force-new-cluster\n", m);
	if
	:: m == 1 && running ->
		printf("1 ignores the flag\n"); kept = true;
		assert(heard != bit(1)) /* RECOVERY */
	:: else ->
		v = m != 1 || !hasLeader && (outdated(1) || size(known[1]) == 1 || !most(ids(awake, ORIGINAL), known[1]));
		assert(m != 1 || !forgotten || !othersSuffice); /* SILENCE */
		force(m, FORCED); kept = false; asked = false; forgotten = false;
		assert(v) /* FORCING */
	fi
}

/* Rule 3: all members of the original cluster restart. One that finds a successor at the address of a voter is held.
 * Limit: the members must know the present voters, and a release with lineages must have forced. */
#define holdsBack(o)   (healthy(FORCED) && !has(removed[o], survivor))
#define succeeds(n, o) (expects(o, n) && cluster[n] == FORCED && runs(n))
#define held(o)        ((succeeds(1, o) || succeeds(2, o) || succeeds(3, o) || succeeds(4, o)) && holdsBack(o))
#define atVoter(n)     (cluster[n] == FORCED && runs(n) && has(voters[ORIGINAL], id[n]) && at[id[n]] == n)
inline restartAll() {
	voters[FORCED] != 0 && !byEarlier ->
	for (v : 1 .. 4) {
		if
		:: intact(v, ORIGINAL) && !outdated(v) && !held(v) -> answering = answering | bit(id[v])
		:: intact(v, ORIGINAL) && held(v) ->
			printf("%d restarts, and is held\n", v);
			assert(cluster[1] == FORCED || cluster[2] == FORCED || cluster[3] == FORCED || joined > 0) /* RUNNING */
		:: else
		fi
	}
	printf("the members of the original cluster have restarted\n");
	assert(!atVoter(1) || !healthy(FORCED) || !most(answering, voters[ORIGINAL])) /* SPLIT */
}

/* --force-new-cluster-on acts only if machines without data answer at the addresses of half of the voters.
 * Limit: machine 1 must know the present voters. */
#define lost(n) (expects(1, n) && has(heard, n) && !runs(n))
inline startWithFlagOn(m) {
	m == 1 && !outdated(1) && !running && 2 * (lost(2) + lost(3) + lost(4)) >= size(known[1]) ->
	printf("1 starts with --force-new-cluster-on\n"); v = !healthy(ORIGINAL); force(1, FORCED);
	assert(v) /* FORCING */
}

/* Rule 3: a forgotten flag acts if half of the voters are empty, as above, or on one of at most two voters.
 * These cannot change without an entry in its log, so it knows of the change even if it has not applied it. */
#define inEveryMajority(set) (size(set) <= 2 && has(set, id[1]))
inline startWithForgottenFlag(m) {
	m == 1 && flag && !asked && !running ->
	if
	:: inEveryMajority(known[1]) && inEveryMajority(voters[ORIGINAL]) ->
		printf("1 starts with a forgotten flag\n");
		assert(!othersSuffice); /* SILENCE */
		force(1, FORCED); forgotten = false
	:: else -> printf("1 starts as usual, despite its flag\n")
	fi
}
inline forgetFlag() {
	!EARLIER && asked && proves(1) -> forgotten = true; asked = false; kept = false; printf("the flag is forgotten\n")
}
inline loseLeader() { forgotten && !running -> printf("1 is cut off, and loses its leader\n") }

/* Rule 3: machine 2 looks for a successor, at a start or while it serves clients. Machine 3 would do the same. */
#define isHeir(n)    (cluster[n] == FORCED && runs(n))
#define heirs        (isHeir(1) * bit(1) | isHeir(3) * bit(3) | isHeir(4) * bit(4))
#define peersOf2     (expects(2, 1) * bit(1) | expects(2, 3) * bit(3) | expects(2, 4) * bit(4))
#define mayLook      (!EARLIER && voters[FORCED] != 0 && intact(2, ORIGINAL) && has(voters[ORIGINAL], id[2]))
#define isChosen     (!has(voters[ORIGINAL], survivor))
#define isCurrent(o) (has(heard, o) && intact(o, ORIGINAL) && !outdated(o) && has(known[o] | removed[o], survivor))

/* A side has been chosen if a member has applied the removal of the one that was forced out of this cluster. */
#define tells(o)     (has(heard, o) && intact(o, ORIGINAL) && has(removed[o], survivor))
#define knowsChoice  (tells(1) || tells(2) || tells(3) || tells(4))

/* The advice: stop the successor, and remove the member that the status names. If the old cluster has no majority, stop
 * its other members, too, and force this one with a new flag. The state stays, because CHOICE checks the rest. */
#define named        survivor
#define removalWorks (healthy(ORIGINAL) && (isChosen || has(voters[ORIGINAL], named)))
#define forcingWorks (!healthy(ORIGINAL) && (size(known[2]) == 1 || !most(ids(present, 2), known[2])))
inline followAdvice() {
	heard = 15 & ~heirs;
	if :: !healthy(ORIGINAL) -> heard = bit(2) :: else fi;
	assert(removalWorks || forcingWorks) /* EXIT */
}

inline look(starts) {
	if :: starts -> printf("2 starts after a power cut\n"); v = peersOf2 | remembered :: else -> v = remembered fi;
	if
	:: knowsChoice -> remembered = 0; met = 0; v = 0
	:: !knowsChoice && (v & heard & heirs) != 0 -> remembered = remembered | heirs; met = met | heirs
	:: else
	fi;
	if
	:: (v & heard & heirs) != 0 && healthy(FORCED) ->
		printf("2 is held\n");
		assert(healthy(FORCED)); /* LEFTOVER */
		assert(!isChosen || !(isCurrent(1) || isCurrent(2) || isCurrent(3) || isCurrent(4))); /* CHOICE */
		followAdvice()
	:: else ->
		printf("2 takes writes\n");
		assert((met & heard & heirs) == 0 || !healthy(FORCED)) /* MEMORY */
	fi
}

/* Machine 2 has a forgotten flag, too. It is one of two voters, and no successor answers. */
inline startWithOldFlag() {
	remembered == 0 && size(known[2]) <= 2 && (heard & heirs) == 0 ->
	printf("the forgotten flag of 2 acts\n");
	assert(met == 0) /* AGAIN */
}

/* The old cluster replaces the forced member, because its machine has lost the data, or a standby takes its place. */
inline replaceForced(m) {
	mayLook && admits && cluster[m] == ORIGINAL && id[m] != survivor && !isChosen && mayChange(m) ->
	change(m, known[m] & ~bit(survivor)); byCluster = true; printf("%d leads, and replaces the forced member\n", m)
}

/* A member that has joined the successor is forced. The operator moves the data of the other ones away. */
inline forceHeir(m) {
	mayFail && mayLook && isHeir(m) && has(known[m], id[m]) && id[m] != survivor ->
	faults++; lastForced = id[m]; voters[FORCED] = bit(id[m]);
	removed[m] = removed[m] | others(m); known[m] = bit(id[m]);
	for (v : 1 .. 4) { if :: v != m && cluster[v] == FORCED -> wipe(v) :: else fi }
	printf("%d is forced out of the successor\n", m)
}

/* An earlier release forces at every start with the flag, and makes no lineage. Afterwards, it may be upgraded. */
inline startEarlier(m) {
	EARLIER && mayForce(m) && flag -> printf("%d starts with --force-new-cluster on an earlier release\n", m); byEarlier = true; force(m, 0)
}

/* The faults. Limit: without lineages, members cannot recognize a restored cluster, and one with a lost log cannot recognize a forced one. */
inline setFlag()   { mayFail && !flag -> faults++; flag = true; asked = true }
inline loseDisk(m) { mayFail && cluster[m] != 0 -> faults++; wipe(m); printf("%d loses its disk\n", m) }
inline loseLog(m)  { mayFail && !EARLIER && runs(m) -> faults++; damaged[m] = true; printf("%d loses log entries\n", m) }
inline restore(m) {
	mayFail && !EARLIER && m <= 3 && (voters[RESTORED] == 0 || cluster[m] == ORIGINAL && voters[RESTORED] == 7) ->
	faults++; voters[RESTORED] = 7; become(m, RESTORED, RESTORED, m, 7, 0); printf("%d is restored from a snapshot\n", m)
}
inline giveAway(m) {
	mayFail && list[m] != bit(m) -> faults++; wipe(m); list[m] = bit(m); printf("a stranger, with only itself in --join, gets the address %d\n", m)
}
inline found(m) {
	cluster[m] == 0 && list[m] == bit(m) && voters[STRANGE] == 0 ->
	voters[STRANGE] = bit(m); become(m, STRANGE, STRANGE, m, bit(m), 0); printf("%d founds a cluster of its own\n", m)
}

#define any(n)    if :: n = 1 :: n = 2 :: n = 3 :: n = 4 fi
#define silent(n) if :: heard = heard & ~bit(n) :: skip fi

init {
	byte x, y;
	atomic {
		for (x : 1 .. 4) { at[x] = x; list[x] = 7 }
		for (x : 1 .. 3) { become(x, ORIGINAL, (EARLIER -> 0 : ORIGINAL), x, 7, 0) }
		voters[ORIGINAL] = 7; x = 0;
		if :: admits = true :: admits = false fi
	}
	do
	:: atomic { /* each round is one step of machine x, or none */
		any(x);
		if
		:: d_step { loseDisk(x) } :: d_step { loseLog(x) } :: d_step { restore(x) } :: d_step { giveAway(x) } :: d_step { found(x) }
		:: d_step { setFlag() } :: d_step { startEarlier(x) } :: d_step { restartAll() } :: d_step { forgetFlag() }
		:: d_step { forceHeir(x) } :: d_step { replaceForced(x) }
		:: x == 2 && mayLook -> silent(1); silent(3); silent(4);
			if :: d_step { look(true) } :: d_step { look(false) } :: d_step { startWithOldFlag() } :: skip fi
		:: mayForce(x) -> silent(2); silent(3); silent(4);
			if
			:: d_step { startWithFlag(x) } :: d_step { startWithFlagOn(x) } :: d_step { startWithForgottenFlag(x) }
			:: d_step { loseLeader() } :: skip
			fi
		:: any(y);
			if
			:: d_step { remove(x, y) } :: d_step { remove(x, y + 4) } :: d_step { catchUp(x, y) }
			:: d_step { join(x, y) } :: d_step { setAside(x, y) } :: skip
			fi
		fi;
		d_step {
			x = 0; y = 0; v = 0; heard = 15; answering = 0;
			if :: !mayLook -> remembered = 0; met = 0; lastForced = 0; byCluster = false :: else fi
		}
	}
	od
}
