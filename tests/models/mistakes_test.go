package models

func readIndex() model {
	return model{
		file:  "read_index.pml",
		small: [][]string{nil},
		large: [][]string{{"MEMBERS=4", "TERMS=2"}},
		mistakes: []mistake{{
			what:      "a leader answers before an entry of its term is committed",
			invariant: "READ",
			old:       "lead[to] == to && termCommitted(to)",
			mutated:   "lead[to] == to",
			constants: []string{"TERMS=2"},
		}, {
			what:      "a leader of five voters answers at once",
			invariant: "READ",
			old:       "size(voters) <= 3",
			mutated:   "size(voters) <= 5",
			constants: []string{"MEMBERS=5", "VOTERS=31", "TERMS=2", "INDEXES=2"},
		}, {
			what:      "a voter does not compare the lengths of the logs",
			invariant: "LOG",
			old:       "termOf(log[m].at[j]) && i >= j",
			mutated:   "termOf(log[m].at[j])",
		}, {
			what:      "a voter votes twice in a term",
			invariant: "TERM",
			old:       "term[m] == term[c] && vote[m] == 0",
			mutated:   "term[m] == term[c]",
		}},
	}
}

func lostLog() model {
	return model{
		file: "lost_log.pml",
		// With four members, the model only checks how the cluster removes the member that lost its log and adds a new one.
		small: [][]string{nil, {"MEMBERS=4", "INDEXES=4"}},
		large: [][]string{{"INDEXES=4"}, {"MEMBERS=4", "INDEXES=5"}},
		mistakes: []mistake{{
			what:      "a member does not refuse any position",
			invariant: "TERM",
			old:       "#define refuses(from)    after(known[from], reaches)",
			mutated:   "#define refuses(from)    false",
		}, {
			what:      "a running member does not take note of its publications",
			invariant: "SOUND",
			old:       "if :: after(proposed, reaches) -> reaches = proposed :: else fi;",
			mutated:   "",
		}, {
			what:      "the limit: a copy meets a member that has applied no later position, and votes a second time",
			invariant: "TERM",
			old:       "proctype member(byte m) provided (!undetected) {",
			mutated:   "proctype member(byte m) {",
		}},
	}
}

func foundedCluster() model {
	return model{
		file:  "founding.pml",
		small: [][]string{{"FAILURES=1"}, {"FOUNDED=true", "ENTRIES=4"}},
		large: [][]string{nil, {"FOUNDED=true", "FAILURES=3", "ENTRIES=5"}},
		mistakes: []mistake{{
			what:      "a machine that does not answer counts as one without data",
			invariant: "ONE",
			old:       ":: size(seen[m]) == 2 && collected[m] != (",
			mutated:   ":: size(seen[m]) >= 1 && collected[m] != (",
			constants: []string{"FAILURES=0"},
		}, {
			what:      "the founders do not compare their sets",
			invariant: "ONE",
			old:       " && collected[o] == collected[m] ->",
			mutated:   " ->",
			constants: []string{"FAILURES=1"},
		}, {
			what:      "a machine is still the same founder after it has lost its disk",
			invariant: "WRITES",
			old:       "emptied[m] = true; ",
			mutated:   "",
			constants: []string{"FOUNDED=true"},
		}, {
			what:      "a standby is promoted before the lost voter is removed",
			invariant: "MAJORITY",
			old:       "size(inForce[m]) < 3 && standby(m, s)",
			mutated:   "size(inForce[m]) <= 3 && standby(m, s)",
			constants: []string{"FOUNDED=true"},
		}, {
			what:      "a voter that runs is removed while another one is lost",
			invariant: "MAJORITY",
			old:       "(inForce[m] & ~running)",
			mutated:   "inForce[m]",
			constants: []string{"FOUNDED=true"},
		}},
	}
}

func knownMembers() model {
	return model{
		file:  "members.pml",
		small: [][]string{nil, {"EARLIER=true"}},
		large: [][]string{{"FAULTS=3", "CHANGES=3"}, {"EARLIER=true", "CHANGES=3"}},
		mistakes: []mistake{{
			what:      "rule 1: a member believes one peer that says that it was removed",
			invariant: "WRITES",
			old:       "most(ids(accuses, m), others(m))",
			mutated:   "(ids(accuses, m) != 0)",
			constants: []string{"EARLIER=true"},
		}, {
			what:      "rule 1: a member that has lost log entries does not wait for a majority",
			invariant: "WRITES",
			old:       "damaged[m] -> continues(o, m)",
			mutated:   "damaged[m] -> true",
		}, {
			what:      "rule 2: a member accepts calls that are meant for another one",
			invariant: "VOTER",
			old:       "(fellow(o, m) && id[o] == v)",
			mutated:   "fellow(o, m)",
		}, {
			what:      "rule 3: a restored cluster keeps the lineage",
			invariant: "VOTER",
			old:       "become(m, RESTORED, RESTORED,",
			mutated:   "become(m, RESTORED, ORIGINAL,",
		}, {
			what:      "rule 3: --force-new-cluster acts although a majority answers",
			invariant: "FORCING",
			old:       "m == 1 && running ->",
			mutated:   "m == 1 && hasLeader ->",
		}, {
			what:      "rule 3: --force-new-cluster acts only once",
			invariant: "RECOVERY",
			old:       "m == 1 && running ->",
			mutated:   "m == 1 && (running || kept) ->",
		}, {
			what:      "rule 3: members run beside their forced successor",
			invariant: "SPLIT",
			old:       " && !held(v) ->",
			mutated:   " ->",
		}, {
			what:      "rule 3: a second restart renews a forgotten flag",
			invariant: "SILENCE",
			old:       `printf("1 starts as usual`,
			mutated:   `asked = true; printf("1 starts as usual`,
		}, {
			what:      "rule 3: the loss of the leader renews a forgotten flag",
			invariant: "SILENCE",
			old:       `printf("1 is cut off`,
			mutated:   `asked = true; printf("1 is cut off`,
		}, {
			what:      "rule 3: a forgotten flag acts on one of two voters whose removal is in its log",
			invariant: "SILENCE",
			old:       `inEveryMajority(voters[ORIGINAL])`,
			mutated:   `size(voters[ORIGINAL]) <= 2`,
		}, {
			what:      "rule 3: a member that is held remembers only the forced member",
			invariant: "MEMORY",
			old:       `remembered | heirs`,
			mutated:   `remembered | v & heirs`,
		}, {
			what:      "rule 3: a member forgets its successor in a power cut",
			invariant: "MEMORY",
			old:       `v = peersOf2 | remembered`,
			mutated:   `v = peersOf2; remembered = 0`,
		}, {
			what:      "rule 3: a successor without a majority holds members",
			invariant: "LEFTOVER",
			old:       `!= 0 && healthy(FORCED) ->`,
			mutated:   `!= 0 ->`,
		}, {
			what:      "rule 3: only a removal by an operator chooses a side",
			invariant: "CHOICE",
			old:       `ORIGINAL) && has(removed[o], survivor)`,
			mutated:   `ORIGINAL) && has(removed[o], survivor) && !byCluster`,
		}, {
			what:      "rule 3: a choice does not count for a cluster that was forced out of the successor",
			invariant: "CHOICE",
			old:       `ORIGINAL) && has(removed[o], survivor)`,
			mutated:   `ORIGINAL) && has(removed[o], survivor) && lastForced == 0`,
		}, {
			what:      "rule 3: a held member learns of a choice only from a majority that runs without it",
			invariant: "CHOICE",
			old:       `(tells(1) || tells(2) || tells(3) || tells(4))`,
			mutated:   `(tells(2) || isChosen && most(ids(awake, ORIGINAL) & ~bit(id[2]), voters[ORIGINAL]))`,
		}, {
			what:      "rule 3: an old flag acts on a member that was held",
			invariant: "AGAIN",
			old:       `remembered == 0 && `,
			mutated:   ``,
		}, {
			what:      "rule 3: the advice names the member that was forced last",
			invariant: "EXIT",
			old:       `#define named        survivor`,
			mutated:   `#define named (lastForced != 0 -> lastForced : survivor)`,
		}, {
			what:      "rule 3: the advice is always to remove the forced member",
			invariant: "EXIT",
			old:       ` || forcingWorks`,
			mutated:   ``,
		}, {
			what:      "rule 3: the advice is to force a member while the other old ones run",
			invariant: "EXIT",
			old:       `-> heard = bit(2)`,
			mutated:   `-> skip`,
			constants: []string{"FAULTS=3"},
		}, {
			what:      "rule 3: a forced copy counts as a successor",
			invariant: "RUNNING",
			old:       "(expects(o, n) && cluster[n]",
			mutated:   "(cluster[n]",
		}, {
			what:      "rule 3: --force-new-cluster-on counts machines that are not voters",
			invariant: "FORCING",
			old:       "expects(1, n) && ",
			mutated:   "",
		}, {
			what:      "rule 4: a machine joins every cluster that calls it",
			invariant: "CONSENT",
			old:       " && list[o] == list[m]",
			mutated:   "",
		}, {
			what:      "rule 4: every cluster admits machines",
			invariant: "CONSENT",
			old:       "admits && trusts(m, o)",
			mutated:   "trusts(m, o)",
		}, {
			what:      "rule 1: a member believes the majority of one that an earlier release has forced",
			invariant: "WRITES",
			old:       "proves(o) && !abandons(o, m)",
			mutated:   "proves(o)",
			constants: []string{"EARLIER=true"},
		}, {
			what:      "rule 1: a member believes its only other voter, which an earlier release has forced",
			invariant: "WRITES",
			old:       " && !misled(m)",
			mutated:   "",
			constants: []string{"EARLIER=true"},
		}, {
			what:      "the limit: a forced cluster meets an original one that has no lineage",
			invariant: "VOTER",
			old:       " && !confused(o, m)",
			mutated:   "",
			constants: []string{"EARLIER=true"},
		}, {
			what:      "the limit: --force-new-cluster-on acts on a member that has missed a change of the voters",
			invariant: "FORCING",
			old:       " && !outdated(1)",
			mutated:   "",
			constants: []string{"FAULTS=1"},
		}},
	}
}

func logDropped() model {
	return model{
		file:  "log_dropped.pml",
		small: [][]string{nil},
		large: [][]string{{"FAILURES=2"}, {"APPLIED=durable[leader]"}},
		mistakes: []mistake{{
			what:      "a new leader keeps nothing for members that have not responded",
			invariant: "NEEDED",
			old:       "image[m] : match[m]))",
			mutated:   "image[m] : (match[m] == 0 -> ENTRIES : match[m])))",
		}, {
			what:      "entries are dropped before they are in the database on disk",
			invariant: "REPLAY",
			old:       "#define canRelease(m) (logIsSmaller -> min(durable[m], needed[m]) : durable[m])",
			mutated:   "#define canRelease(m) last[m]",
		}, {
			what:      "raft does not learn that a state transfer is complete",
			invariant: "CATCHUP",
			old:       "fi;\n\t\tmode[m] = RAFT; image[m] = 0",
			mutated:   "fi;\n\t\tmode[m] = 3; image[m] = 0",
			constants: []string{"FAILURES=0"},
		}},
	}
}

func plainLog() model {
	return model{
		file:  "plain_log.pml",
		small: [][]string{nil},
		large: [][]string{{"JOINS=true"}, {"INDEXES=4"}},
		mistakes: []mistake{{
			what:      "the members are asked once whether their logs are plain",
			invariant: "ETCD",
			old:       "round > 2 &&",
			mutated:   "round > 1 &&",
		}, {
			what:      "all entries are sent to a member of etcd",
			invariant: "ETCD",
			old:       "(!etcd[m] || kindOf(e, i) != OWN)",
			mutated:   "true",
			constants: []string{"JOINS=true"},
		}},
	}
}

func replacedDatabase() model {
	return model{
		file:  "replaced_database.pml",
		small: [][]string{nil},
		large: [][]string{{"ENTRIES=6", "CRASHES=3"}},
		mistakes: []mistake{{
			what:      "the log is not held for a rebuild",
			invariant: "REPLAY",
			old:       "(phase != NONE && held < (limit) -> held : (limit))",
			mutated:   "(limit)",
		}, {
			what:      "a rebuild applies an online restore again",
			invariant: "STAGED",
			old:       "held > image || barrier > image",
			mutated:   "held > image",
		}, {
			what:      "after a crash, the member continues after the last entry that it had applied",
			invariant: "EXACT",
			old:       "applied = disk.index; ",
			mutated:   "",
		}, {
			what:      "reads do not wait for a rebuild",
			invariant: "FORWARD",
			old:       "phase != REPEATS && served != memory.index",
			mutated:   "served != memory.index",
		}},
	}
}

func givenUp() model {
	return model{
		file:  "given_up.pml",
		small: [][]string{nil, {"ENTRIES=1", "RETURNS=3"}},
		large: [][]string{{"ENTRIES=2", "RETURNS=3"}},
		mistakes: []mistake{{
			what:      "the member gives up entries that it has applied since its decision",
			invariant: "QUORUM",
			old:       ":: m[i].db > m[i].held ->",
			mutated:   ":: false ->",
		}, {
			what:      "the file is emptied before another member has answered",
			invariant: "KEPT",
			old:       " && (canGive(a) || canGive(b))",
			mutated:   "",
			constants: []string{"ENTRIES=0", "RETURNS=3"},
		}, {
			what:      "the member does not compare the others",
			invariant: "SOUND",
			old:       " && m[a].corrupt == m[b].corrupt",
			mutated:   "",
		}, {
			what:      "the member installs a copy that is ahead of its WAL",
			invariant: "REPLAY",
			old:       "RECEIVED && m[i].copy <= m[i].last",
			mutated:   "RECEIVED",
		}},
	}
}
