/*
 * A member with a full disk gives up its database: server/maintenance/way_back.go, server/cluster/boot/no_room.go
 *
 * Three members store and apply a log. A member that is stuck decides to give up its database, stops, and renames the
 * file. Its next start empties the file, receives the database of another member, and installs it. Any member may crash
 * at any step, and one may have a database that is corrupt without its knowledge.
 *
 * The model checks:
 *
 *   QUORUM   A database is given up only while a quorum of the others has stored all of its entries.
 *   KEPT     Some member always has a database, at least one that it can take back.
 *   SOUND    A member never receives a corrupt database.
 *   REPLAY   A member starts only with a database from which its log continues.
 *
 * What is simplified, and why no behaviour is lost:
 *
 *   - An entry is committed once a quorum has stored it, and none is replaced. The term and the vote stay in the WAL,
 *     and a member without a database takes no part in raft.
 *   - Disks have no sizes. Any member may decide at any time, which includes all times at which a real one would.
 *   - The answers of the others arrive in one step, but the member acts on them at any later time.
 *   - Each step on a file is durable. TestReturnSurvivesPowerCuts cuts the power at each sync.
 */

#ifndef ENTRIES
#define ENTRIES 2
#endif
#ifndef RETURNS
#define RETURNS 1
#endif

/* The files of a member: db, db.given-up with its content, and db.given-up without. */
#define OWN   0
#define ASIDE 1
#define EMPTY 2
/* The step that a process has reached. A crash forgets it. */
#define RUNS     0
#define DECIDED  1 /* it still runs */
#define STOPPED  2
#define STARTS   3
#define ANSWERED 4 /* another member can give a copy */
#define RECEIVED 5

typedef Member {
	byte file; byte db; bool corrupt;
	byte base; byte last; /* the WAL has the entries after base, up to last */
	bool recorded;        /* a received database at base waits for its installation */
	byte step; byte held; byte copy
}
Member m[3];
byte returns;

#define a ((i + 1) % 3)
#define b ((i + 2) % 3)
#define runs(j) (m[j].step <= DECIDED)
#define quorumHas(e) ((m[0].last >= e) + (m[1].last >= e) + (m[2].last >= e) >= 2)
#define isHolder(j) (runs(j) && m[j].db >= m[i].db)
#define canGive(j) (runs(j) && m[j].db >= m[i].base)

inline store() { d_step { runs(i) && m[i].last < ENTRIES -> m[i].last++ } }
inline apply() { d_step { runs(i) && m[i].db < m[i].last && quorumHas(m[i].db + 1) -> m[i].db++ } }
inline release() { d_step { runs(i) && m[i].base < m[i].db -> m[i].base = m[i].db } }
inline crash() {
	d_step { m[i].step != STARTS -> m[i].step = STARTS; m[i].held = 0; m[i].copy = 0; printf("m%d crashes\n", i) }
}

/* decide is wayBack.decide. */
inline decide() {
	d_step {
		m[i].step == RUNS && returns < RETURNS && isHolder(a) && isHolder(b) && m[a].corrupt == m[b].corrupt ->
		returns++; m[i].step = DECIDED; m[i].held = (m[a].db < m[b].db -> m[a].db : m[b].db);
		printf("m%d decides to give up its database\n", i)
	}
}
inline stop() { d_step { m[i].step == DECIDED -> m[i].step = STOPPED } }

/* rename is Boot.CloseAndGiveUp. */
inline rename() {
	d_step {
		m[i].step == STOPPED ->
		if
		:: m[i].db > m[i].held -> printf("m%d keeps its database\n", i)
		:: else ->
			m[i].file = ASIDE; printf("m%d renames its database at entry %d\n", i, m[i].db);
			assert(m[a].last >= m[i].db && m[b].last >= m[i].db) /* QUORUM */
		fi;
		m[i].step = STARTS; m[i].held = 0
	}
}

/* ask and drop are rebuild.makeRoom. */
inline ask() {
	d_step { m[i].step == STARTS && m[i].file != OWN && !m[i].recorded && (canGive(a) || canGive(b)) -> m[i].step = ANSWERED }
}
inline drop() {
	d_step {
		m[i].step == ANSWERED && m[i].file == ASIDE -> m[i].file = EMPTY; m[i].db = 0; m[i].corrupt = false;
		printf("m%d empties the file\n", i);
		assert(m[a].file != EMPTY || m[b].file != EMPTY) /* KEPT */
	}
}

/* fetch is rebuild.fetch. It does not wait for a second source. */
inline fetch(j) {
	d_step {
		m[i].step == ANSWERED && m[i].file == EMPTY && runs(j) && m[j].db >= m[i].base ->
		m[i].step = RECEIVED; m[i].copy = m[j].db; printf("m%d receives the database of m%d at entry %d\n", i, j, m[j].db);
		assert(!m[j].corrupt) /* SOUND */
	}
}

/* rebase and install are rebuild.install. */
inline rebase() {
	d_step {
		m[i].step == RECEIVED && m[i].copy > m[i].last ->
		m[i].base = m[i].copy; m[i].last = m[i].copy; m[i].recorded = true; printf("m%d records the copy in its WAL\n", i)
	}
}
inline install() {
	d_step {
		m[i].step == RECEIVED && m[i].copy <= m[i].last ->
		m[i].file = OWN; m[i].db = m[i].copy; m[i].recorded = false; m[i].copy = 0; m[i].step = STARTS
	}
}

inline start() {
	d_step {
		m[i].step == STARTS && (m[i].file == OWN || m[i].recorded) ->
		if :: m[i].recorded -> m[i].file = OWN; m[i].db = m[i].base; m[i].recorded = false :: else fi;
		m[i].step = RUNS; printf("m%d starts at entry %d\n", i, m[i].db);
		assert(m[i].base <= m[i].db && m[i].db <= m[i].last) /* REPLAY */
	}
}

proctype member(byte i) {
	do
	:: store() :: apply() :: release() :: crash() :: start()
	:: decide() :: stop() :: rename() :: ask() :: drop() :: fetch(a) :: fetch(b) :: rebase() :: install()
	od
}

init {
	atomic {
		if :: m[0].corrupt = true :: skip fi;
		run member(0); run member(1); run member(2)
	}
}
