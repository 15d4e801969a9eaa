/*
 * The plain log: server/state/proposal/plain_log.go, raftnode/plain.go and compact.go
 *
 * etcd exits when it applies an entry that exists only in Upkeep. A client requests a plain log before a member changes to etcd. The request
 * is an entry in the log, too. Once a leader has applied it, the leader appends only entries that etcd understands; until then, it may append
 * others. Each member removes these others from its log once they are in its database. The member that received the request asks all members
 * twice whether they have done so (server/maintenance/executor/plain_log.go). After that, any member may change to etcd. The model checks:
 *
 *   ETCD   No member of etcd ever applies an entry that only Upkeep understands.
 *
 * What is simplified, and why no behaviour is lost (see also raft.h):
 *
 *   - There is one request, which stands for all reasons for a plain log, such as the publication of a member of etcd that joins.
 *   - A state transfer only makes a member skip entries, so it cannot violate the invariant.
 */

#ifndef TERMS
#define TERMS 2
#endif
#ifndef INDEXES
#define INDEXES 3
#endif
#ifndef JOINS
#define JOINS false /* whether member 3 has joined with etcd, without a request for a plain log */
#endif

/* Kinds of entries. WISH is the entry that makes the log plain, and OWN one that only Upkeep understands. */
#define PLAIN 0
#define WISH  1
#define OWN   2
typedef Kinds { byte at[INDEXES + 2] }
Kinds kind[TERMS + 1]; /* by the term and the index of the entry */

byte done[4];     /* the last entry that this member has applied */
bool plainLog[4]; /* this member has applied the wish */
byte cut[4];      /* the log on disk begins after this entry */
bool etcd[4];     /* this member runs etcd */
bool wished;

/* plainLogSwitch.await: the round of questions, the members that have answered in it, and the index that all must have applied. */
byte round = 1, answered, level;

#define kindOf(e, i) kind[termOf(e)].at[i]

#ifndef RECORDING
#define part(i) true /* a member can receive any part of the log at any time */
#endif

/* Link.Send drops appends with entries that etcd does not understand. */
#define sends(m, e, i)   ((!etcd[m] || kindOf(e, i) != OWN) && part(i))
#define accepts(m, from) true
#define heard(m, from)
#define applied(m)       check(m)
#include "raft.h"

/* check: etcd applies what is in its log. */
inline check(m) {
	for (k : cut[m] + 1 .. commit[m]) { assert(!etcd[m] || kindOf(log[m].at[k], k) != OWN) /* ETCD */ }
	k = 0
}

inline append(m, what) {
	lastIndex(log[m], i); kind[term[m]].at[i + 1] = what;
	add(m, 0)
}
inline wish(m) {
	d_step {
		!wished && lead[m] == m && log[m].at[INDEXES] == 0 ->
		wished = true; append(m, WISH); printf("which makes the log plain\n")
	}
}

/* own: a leader appends a command of Upkeep's own, because it has not applied the wish. */
inline own(m) {
	d_step {
		lead[m] == m && log[m].at[INDEXES] == 0 && !etcd[m] && !plainLog[m] ->
		append(m, OWN); printf("which only Upkeep understands\n")
	}
}

/* apply: m applies the next entry. */
inline apply(m) {
	d_step {
		done[m] < commit[m] ->
		done[m]++;
		if :: kindOf(log[m].at[done[m]], done[m]) == WISH -> plainLog[m] = true; printf("%d has a plain log\n", m) :: else fi
	}
}

/* lastOwn is trimmer.lastOwn: the index of the last entry in the log on disk that only Upkeep understands */
inline lastOwn(m, n) { for (k : cut[m] + 1 .. INDEXES) { if :: kindOf(log[m].at[k], k) == OWN -> n = k :: else fi } k = 0 }

/* makePlain: once the entries that etcd does not understand are applied, a snapshot record removes them from the log. */
inline makePlain(m) {
	d_step {
		plainLog[m] && !etcd[m] ->
		lastOwn(m, i);
		if :: i != 0 && i <= done[m] -> cut[m] = i; printf("%d removes its log up to entry %d\n", m, i) :: else fi;
		i = 0
	}
}

/* answer is plainLogSwitch.notReady for one member. If m is not ready, the questions begin again. */
inline answer(m) {
	d_step {
		plainLog[m] && round <= 2 && !has(answered, m) ->
		lastOwn(m, i);
		if
		:: i != 0 || done[m] < level && round == 2 -> round = 1; answered = 0; level = 0
		:: else ->
			answered = answered | bit(m);
			printf("%d is ready in round %d\n", m, round);
			if :: round == 1 && done[m] > level -> level = done[m] :: else fi;
			if :: answered == VOTERS -> round++; answered = 0 :: else fi
		fi;
		i = 0
	}
}

/* takeOver: etcd starts in the directory of m. */
inline takeOver(m) {
	d_step { round > 2 && !etcd[m] -> etcd[m] = true; lead[m] = 0; granted[m] = 0; printf("%d runs etcd\n", m); check(m) }
}

#ifndef RECORDING
proctype member(byte m) {
	end: do
	:: raft(m)
	:: wish(m) :: own(m)
	:: apply(m) :: makePlain(m)
	:: answer(m) :: takeOver(m)
	od
}

init {
	d_step { start(); etcd[3] = JOINS }
	atomic { for (i : 1 .. MEMBERS) { run member(i) } i = 0 }
}
#endif
