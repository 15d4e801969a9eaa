/*
 * Databases that are replaced under a running log: raftnode/rebuild.go, server/maintenance/repair, server/state/apply/restore.go
 *
 * One member applies its log to its database, and may crash at any step. Then it starts from the database on disk, and applies the rest
 * of its log again. Two operations replace the database:
 *
 *   - An online restore is an entry. Applying it replaces the database by a file that the member has received before (staged).
 *   - A rebuild replaces a damaged database by the image of another member, which may have applied less. Then the member applies the
 *     entries after the image again.
 *
 * The model checks:
 *
 *   REPLAY    The log always contains the entries after the last one in the database on disk.
 *   STAGED    An online restore never has to be applied after the staged file has been used.
 *   EXACT     A database that is not damaged contains each entry up to its index exactly once.
 *   FORWARD   While the member runs, reads never return an older state than before.
 *
 * What is simplified, and why no behaviour is lost:
 *
 *   - All entries are committed. A rebuild changes neither the log nor the vote, and raft is not involved.
 *   - The contents of a database are its index, and whether it is sound. An entry that is skipped or applied twice makes it unsound.
 *   - A replacement is a single step, because the file is renamed. tests/e2e/steps kills members before each change to a file.
 */

#ifndef ENTRIES
#define ENTRIES 4
#endif
#ifndef CRASHES
#define CRASHES 2
#endif

typedef Database { byte index; bool sound; bool damaged }
Database memory, disk; /* disk is what the last commit wrote */
byte last;             /* the last entry in the log */
byte applied;          /* the last entry that was applied for the first time (indexes.applied) */
byte released;         /* entries up to here are not in the log */
byte restore;          /* the entry that is an online restore */
bool staged = true;    /* the member has the staged file for this restore */
byte barrier;          /* trimmer.barrier: the last online restore that was applied */
byte served;           /* the highest index that a read has seen since the start */
byte crashes;

/* A rebuild. */
#define NONE    0
#define HOLDS   1 /* the log after the entry held is kept, and another member sends its image */
#define WAITS   2 /* the image has arrived */
#define REPEATS 3 /* the image is in place, and the entries up to applied are applied again. Reads block. */
byte phase, held, image;

/* replay: the effect of entry e on the database. */
inline replay(e) {
	if
	:: e == restore ->
		assert(staged); /* STAGED */
		/* The new database has the index of the entry, and is on disk at once. */
		memory.index = restore; memory.sound = true; memory.damaged = false; staged = false; barrier = restore;
		disk.index = restore; disk.sound = true; disk.damaged = false;
		printf("entry %d restores the staged file\n", restore)
	:: else ->
		printf("entry %d is applied\n", e);
		if :: e != memory.index + 1 -> memory.sound = false :: else fi;
		memory.index = e
	fi
}

/* A recording defines this differently, because it contains the exact indexes. */
#ifndef RECORDING
#define part(all) (all)
#endif

inline append() { d_step { last < ENTRIES -> last++ } }
inline apply() { d_step { phase != REPEATS && applied < last -> applied++; replay(applied) } }
inline commit() {
	d_step {
		disk.index != memory.index || disk.damaged != memory.damaged ->
		disk.index = part(memory.index); disk.sound = memory.sound; disk.damaged = memory.damaged;
		printf("the database on disk has entry %d\n", disk.index)
	}
}
inline read() {
	d_step {
		phase != REPEATS && served != memory.index ->
		assert(memory.index >= served); /* FORWARD */
		assert(memory.sound || memory.damaged); /* EXACT */
		served = memory.index
	}
}

/* release: trimmer.record, with limitByHold. */
#define limitByHold(limit) (phase != NONE && held < (limit) -> held : (limit))
inline release() {
	d_step { released < part(limitByHold(disk.index)) -> released = part(limitByHold(disk.index)); printf("the log is dropped up to entry %d\n", released) }
}

inline crash() {
	d_step {
		crashes < CRASHES -> crashes++;
		memory.index = disk.index; memory.sound = disk.sound; memory.damaged = disk.damaged;
		applied = disk.index; phase = NONE; held = 0; image = 0; served = 0;
		printf("the member crashes, and starts at entry %d\n", disk.index);
		assert(released <= disk.index) /* REPLAY */
	}
}

inline damage() { d_step { !memory.damaged && phase == NONE -> memory.damaged = true; memory.sound = false; printf("the database is damaged\n") } }

/* hold is Node.HoldLog. */
inline hold() { d_step { phase == NONE && memory.damaged -> phase = HOLDS; held = part(applied); printf("the log after entry %d is held\n", held) } }

/* fetch: another member sends its database, which can be older or newer than this one. */
inline fetch() {
	atomic {
		phase == HOLDS -> phase = WAITS; image = 0;
		do :: image < last -> image++ :: break od;
		printf("an image at entry %d arrives\n", image)
	}
}

/* giveUp: the image does not arrive, or does not fit. */
inline giveUp() { d_step { phase == HOLDS || phase == WAITS -> phase = NONE; held = 0; image = 0 } }

/* rebuild is applier.rebuild. It refuses an image if the log after it was not held, or contains an online restore. */
inline rebuild() {
	d_step {
		phase == WAITS && applied >= image ->
		if
		:: held > image || barrier > image -> phase = NONE; held = 0; image = 0; printf("the image is refused\n")
		:: else ->
			phase = REPEATS;
			memory.index = image; memory.sound = true; memory.damaged = false;
			disk.index = image; disk.sound = true; disk.damaged = false;
			printf("the image replaces the database\n")
		fi
	}
}
inline reapply() {
	d_step {
		phase == REPEATS ->
		if
		:: memory.index < applied -> replay(memory.index + 1)
		:: else -> phase = NONE; held = 0; image = 0
		fi
	}
}

#ifndef RECORDING
init {
	memory.sound = true; disk.sound = true;
	do :: restore < ENTRIES -> restore++ :: break od; /* 0: there is none */
	end: do
	:: append() :: apply() :: commit() :: read() :: release() :: crash() :: damage()
	:: hold() :: fetch() :: giveUp() :: rebuild() :: reapply()
	od
}
#endif
