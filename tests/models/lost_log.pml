/*
 * A member that lost its log: server/cluster/selfcheck/lost_log.go
 *
 * Every member publishes through the log how far its own log reaches. Each peer begins its stream with the position that it has applied
 * (hello), and sends later ones before any other message. A member refuses a position after the end of the log with which it started, and
 * stops. Here, the directory of member 2 is replaced once by an earlier copy, or by the directory of a new member. The model checks:
 *
 *   LOG, TERM   No acknowledged write is lost, and no term has two leaders (raft.h), unless member 2 exchanges messages with a member that
 *               has not applied any position of member 2 after the end of the copy.
 *   SOUND       A member with its latest directory is never refused.
 *
 * The exception is a real limit, see docs/recovery.md.
 * Without "provided (!undetected)" below, Spin shows it.
 *
 * What is simplified, and why no behaviour is lost (see also raft.h):
 *
 *   - Only the log, the term and the vote are in the directory. The applied state follows from the log.
 *   - A member of etcd sends no position. It is like a member that has applied none.
 *   - Member 2 does not return after it has stopped. Its next life has another ID, which has never voted, so it is a new member to raft.
 */

#ifndef LOST
#define LOST 2
#endif
#ifndef TERMS
#define TERMS 2
#endif
#ifndef INDEXES
#define INDEXES 3
#endif

/* Positions compare as in raftnode/position.go, first by term and then by index. */
#ifndef Position
#define Position byte
#define INDEX    7 /* the bits of a position that contain the index */
#endif
#define position(t, index) ((t) * (INDEX + 1) + (index))
#define indexAt(p)         ((p) & INDEX)
#define termAt(p)          ((p) / (INDEX + 1))
#define after(p, q)        ((p) > (q))

Position known[5]; /* the position of member 2's log that each member has applied (Checker.Known); 0 if there is none */
Position reaches;  /* ownLog.reaches of member 2 */
bool stopped;      /* member 2 has been refused */
bool replaced;     /* the directory of member 2 is not its latest one */
bool undetected;   /* the exception above: since it was replaced, member 2 has accepted a message from a member whose position its log contains */

#define refuses(from)    after(known[from], reaches)
#define accepts(m, from) ((m != LOST || !stopped && !refuses(from)) && (from != LOST || !stopped))
#define heard(m, from)   if :: m == LOST && replaced && !lacks(known[from]) -> undetected = true :: else fi

/* lacks: the log of member 2 does not contain the entry at p. */
#define lacks(p) ((p) != 0 && termOf(log[LOST].at[indexAt(p)]) != termAt(p))

#define applied(m) see(m)
#include "raft.h"

typedef Positions { Position at[INDEXES + 2] }
Positions published[TERMS + 1]; /* the positions in the entries of each term; 0 for other entries */

/* see: m applies its committed entries. */
inline see(m) {
	for (k : 1 .. commit[m]) {
		if
		:: published[termOf(log[m].at[k])].at[k] != 0 -> known[m] = published[termOf(log[m].at[k])].at[k]
		:: else
		fi
	}
	k = 0
}

/* A position on its way to the leader of a term. */
Position proposed;
byte proposedIn;

#ifndef RECORDING
#define done commit[LOST] /* the last entry that member 2 has applied */
#endif

/* propose is Publication.Propose: member 2 reads the position that it has applied. */
inline propose() {
	d_step {
		!stopped && !replaced && proposed == 0 && lead[LOST] != 0 ->
		proposed = position(termOf(log[LOST].at[done]), done); proposedIn = term[LOST];
		if :: after(proposed, reaches) -> reaches = proposed :: else fi;
		printf("%d publishes that its log reaches entry %d of term %d\n", LOST, indexAt(proposed), termAt(proposed))
	}
}

/* publish: the leader appends the entry with the position. */
inline publish(m) {
	d_step {
		proposed != 0 && lead[m] == m && term[m] == proposedIn && log[m].at[INDEXES] == 0 ->
		lastIndex(log[m], i); published[term[m]].at[i + 1] = proposed; proposed = 0; proposedIn = 0;
		add(m, 0)
	}
}

/* The copy of the directory. At first it is that of a new member, which knows the first voters from its flags. */
Log copy;
byte copiedTerm, copiedVote;

inline copyDirectory() {
	d_step {
		!replaced && copiedTerm == 0 && term[LOST] > 0 ->
		copiedTerm = term[LOST]; copiedVote = vote[LOST];
		for (i : 1 .. INDEXES) { copy.at[i] = log[LOST].at[i] }
		i = 0;
		printf("the directory of %d is copied\n", LOST)
	}
}

inline startAgain() {
	lead[LOST] = 0; granted[LOST] = 0; proposed = 0; proposedIn = 0;
	lastIndex(log[LOST], i); reaches = position(termOf(log[LOST].at[i]), i); i = 0
}

inline replace() {
	d_step {
		!replaced && !stopped ->
		replaced = true; term[LOST] = copiedTerm; vote[LOST] = copiedVote; commit[LOST] = 0; known[LOST] = 0; inForce[LOST] = VOTERS;
		for (i : 1 .. INDEXES) { log[LOST].at[i] = copy.at[i] }
		startAgain();
		printf("%d starts with the copy, which ends at entry %d of term %d\n", LOST, indexAt(reaches), termAt(reaches))
	}
}

inline restart() { d_step { !replaced && !stopped -> startAgain(); printf("%d starts again\n", LOST) } }

/* refuse is Checker.Recognize for the hello of a member. */
inline refuse(from) {
	d_step {
		!stopped && refuses(from) ->
		assert(replaced); /* SOUND */
		stopped = true; lead[LOST] = 0; granted[LOST] = 0; inForce[LOST] = 0; /* so it does not campaign */
		printf("%d refuses the stream of %d, and stops\n", LOST, from)
	}
}

/* readmit is Changer.Readmit: the others remove the member that has stopped. They add it as member 4, which has never voted. */
inline readmit(m) {
	atomic {
		stopped && lead[m] == m && log[m].at[INDEXES] == 0 && termCommitted(m) && !has(inForce[m], 4) ->
		if
		:: has(inForce[m], LOST) -> change(m, LOST)
		:: else -> change(m, 4)
		fi
	}
}

#ifndef RECORDING
proctype member(byte m) provided (!undetected) {
	end: do
	:: raft(m)
	:: write(m)
	:: publish(m)
#if MEMBERS > 3
	:: readmit(m)
#endif
	od
}

init {
	d_step {
		start(); reaches = position(1, 1);
#if MEMBERS > 3
		replaced = true; stopped = true; lead[LOST] = 0; inForce[LOST] = 0 /* only the readmission is left to check */
#endif
	}
	atomic { for (i : 1 .. MEMBERS) { run member(i) } i = 0 }
	end: do :: propose() :: copyDirectory() :: replace() :: restart() :: refuse(1) :: refuse(3) od
}
#endif
