/*
 * The steps of raft in a recording, for the replays on models that include raft.h. This file is included in the loop of the replay.
 *
 * The log of each member is the same as in the code after every event. These invariants concern the disks, which raft.h does not have:
 *
 *   KEPT     A member that starts again has all entries that were durable.
 *   ACKED    A member acknowledges only durable entries.
 *   DURABLE  A leader commits an entry only if it is durable on a majority.
 *   APPLIED  A member applies only entries that are committed, and durable on itself.
 */

#ifndef keepsLog
#define keepsLog(m) true /* whether m starts again with its own log */
#endif
#ifndef started
#define started(m) skip /* additional steps when m starts again */
#endif
#ifndef hasApplied
#define hasApplied(m) true /* whether the model has applied the entries of the next event on m */
#endif
#ifndef writes
#define writes(m) write(m) /* the leader m appends the entry of the next event */
#endif

#define m from[next]
#define t during[next]
#define has_it(n, i) (durable[n] >= i && log[n].at[i] == log[m].at[i])

#define campaigned (term[m] == t && granted[m] != 0)
#define voted      (term[m] == t && vote[m] == to[next] && has(granted[to[next]], m))
#define leads      (term[m] == t && lead[m] == m)
#define sent_it    (leads && log[m].at[index[next]] != 0 && commit[m] >= commits[next])
#define received   has(acked[t].by[index[next]], m)
#define wrote      (termOf(log[m].at[index[next]]) == written[next] && log[m].at[index[next] + 1] == 0)

/* A vote, or a request for one, is sent once it is durable. By then, its sender may follow a leader that was elected
 * without it. Such a message decides nothing, so it is skipped, unless it is a second vote in the sender's term. */
#define overtaken(candidate) \
	(lead[m] != 0 && lead[m] != m && (term[m] > t || term[m] == t && (vote[m] == 0 || vote[m] == candidate)))

/* The candidate may also have given up by then. The vote elects nobody, but it is the sender's only one in that term.
 * The logs are not compared, because the candidate's may have changed. */
#define gave_up(candidate) (term[candidate] > t || term[candidate] == t && granted[candidate] == 0)
#define may_vote           (term[m] < t || term[m] == t && vote[m] == 0 && lead[m] == 0)

	:: next < EVENTS && what[next] == CAMPAIGN ->
		if
		:: campaigned || overtaken(m) -> next++
		:: !campaigned && lead[m] == m -> lead[m] = 0 /* it has lost its quorum */
		:: !campaigned -> learn(m)
		:: !campaigned -> campaign(m)
		fi
	:: next < EVENTS && what[next] == VOTE ->
		if
		:: voted || leader[t] == to[next] -> next++ /* the candidate may have won without this vote, and may have stopped since */
		:: overtaken(to[next]) -> next++
		:: gave_up(to[next]) && may_vote && accepts(m, to[next]) -> follow(m, t, 0); vote[m] = to[next]; next++
		:: !voted -> grant(m, to[next])
		fi
	:: next < EVENTS && what[next] == LEAD ->
		if
		:: leads -> next++
		:: !leads -> win(m)
		fi
	:: next < EVENTS && what[next] == WRITE ->
		if
		:: wrote -> next++
		:: !wrote && leads -> writes(m)
		:: !wrote && !leads -> receive(m, t)
		:: !wrote && !leads -> win(m) /* and has lost the leadership at once */
		fi
	:: next < EVENTS && what[next] == SYNC -> durable[m] = index[next]; next++
	:: next < EVENTS && what[next] == SEND && sent_it -> next++
	:: next < EVENTS && what[next] == RECEIVE ->
		if
		:: received -> assert(durable[m] >= index[next]); /* ACKED */ next++
		:: !received -> receive(m, t)
		fi
	:: next < EVENTS && what[next] == COMMIT ->
		if
		:: commit[m] >= index[next] ->
			assert(!leads || has_it(1, index[next]) + has_it(2, index[next]) + has_it(3, index[next]) >= 2); /* DURABLE */
			next++
		:: commit[m] < index[next] && leads -> commitNext(m)
		:: commit[m] < index[next] && !leads -> learn(m)
		:: commit[m] < index[next] && !leads -> receive(m, t)
		fi
	:: next < EVENTS && what[next] == APPLY && hasApplied(m) ->
		assert(commit[m] >= index[next] && durable[m] >= index[next]); /* APPLIED */
		next++
	:: next < EVENTS && what[next] == START && keepsLog(m) ->
		d_step {
			assert(index[next] >= durable[m]); /* KEPT */
			for (i : index[next] + 1 .. INDEXES) { log[m].at[i] = 0		}
			i = 0; lead[m] = 0; granted[m] = 0; durable[m] = index[next];
			if :: commit[m] > index[next] -> commit[m] = index[next] :: else fi;
			started(m);
			next++
		}
