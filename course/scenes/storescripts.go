package scenes

import (
	"fmt"
	"strings"
)

func revisions(t *attempt) {
	t.showHistory()
	t.say("The store keeps values under keys. It numbers all changes, and these numbers are called revisions. An empty store is at revision 1.")
	t.put("color", "red")
	t.showHistory()
	t.say("A put has created the key “color” at revision 2. That is its create revision. Its version is 1: this is the first put of this key.")
	t.put("size", "small")
	t.showHistory()
	t.say("A put of another key has the next number, revision 3. All keys share the revisions, but each key counts its own versions.")
	t.ask("What happens to “red” when the client puts “blue” under “color”?", "It is gone", "It stays in the store", "It moves to a backup")
	t.put("color", "blue")
	t.showHistory()
	t.say("The put has added a record at revision 4. “color” has version 2 now, and its create revision is still 2.")
	t.get("color", 3, "red")
	t.showHistory()
	t.say("A read can ask for an earlier revision. It gets the latest record up to that revision: at revision 3, “color” was “red”.")
	t.delete("color")
	t.showHistory()
	t.say("Even a deletion adds a record, a tombstone, at revision 5. Some clients follow all changes. This record tells them of the deletion.")
	t.get("color", 0, notFound)
	t.showHistory()
	t.say("A normal read finds the tombstone, so the key does not exist.")
	t.get("color", 4, "blue")
	t.showHistory()
	t.say("But a read at revision 4 still gets “blue”. That is why the deletion could not simply remove the old records.")
	t.put("color", "green")
	t.showHistory()
	t.say("The tombstone has ended a life of the key, a generation. This put begins a new one: the version is 1 again, and the create revision is 6.")
	t.answer("It stays in the store", "No change overwrites anything. Old values stay in the history, and can be read by their revision, until a compaction deletes them.")
}

func compaction(t *attempt) {
	t.put("color", "red")
	t.showHistory()
	t.say("The store numbers its changes. These numbers are called revisions. It keeps a record of each change: its history.")
	t.readAll()
	t.watch()
	t.showHistory()
	t.say("A watcher is a client that receives every change. This one uses the changes to keep its own copy of all keys.")
	t.put("size", "small")
	t.receive()
	t.showHistory()
	t.say("Another client has put “size” at revision 3. The watcher has received this change, and needs revision 4 next.")
	t.disconnect()
	t.showHistory()
	t.say("The watcher is offline. That is usually harmless: when it returns, the history has the changes that it has missed.")
	t.delete("size")
	t.showHistory()
	t.put("color", "blue")
	t.showHistory()
	t.put("shape", "round")
	t.showHistory()
	t.say("The watcher has missed three changes. The first of them, at revision 4, has deleted “size”.")
	t.maintain("compact", "compact at 6")
	t.showHistory()
	t.say("To free space, a compaction at revision 6 has deleted the older history. Reads before revision 6 fail. “blue” stays: it is still the value of “color”.")
	t.ask("The watcher resumes at revision 4. What does it get?", "All three changes", "The two changes that remain", "An error")
	t.watch()
	t.receive()
	t.expect(t.shown.Watcher.Refused, "the watch from a compacted revision was not cancelled")
	t.showHistory()
	t.say("The store refuses the watch. The record of the deletion is gone: with only the remaining changes, the watcher would keep “size” forever.")
	t.readAll()
	t.showHistory()
	t.say("The watcher has read all keys at revision 6, and replaced its copy. “size” is no longer in it.")
	t.watch()
	t.put("color", "green")
	t.receive()
	t.showHistory()
	t.say("It watches again, from the revision after its read. So it has received “green” at revision 7, and misses nothing.")
	t.answer("An error", "The store never skips changes silently. After this error, a client reads the current keys, and watches from the next revision.")
}

func fullDatabase(t *attempt) {
	const mostRounds = 20
	t.showFiles()
	t.say("Each of three members keeps all data in a database file of its own. A file may grow up to a limit, the quota.")
	for range 5 {
		t.check(t.overwrite())
	}
	t.say("A client overwrites one key again and again. The files grow, because the store keeps the old values, too.")
	for rounds := 0; t.overwrite() == nil; rounds++ {
		t.expect(rounds < mostRounds, "the database is still not full after %d more MiB", rounds)
	}
	t.expect(t.shown.Alarm, "a put was refused without an alarm: %s", t.shown.Answer)
	t.say("The files are full, so an alarm is raised, and the put is refused. One full member is enough: the alarm stops the puts on all members.")
	t.ask("A compaction will delete all old values. Do puts work again then?", "Yes", "Only small ones", "No")
	t.maintain("compact", "compact")
	t.showFiles()
	t.say("The compaction has freed space inside the files. But the files are as large as before, and the quota counts the whole file.")
	t.refused()
	t.say("Even a tiny put is refused.")
	for member := range t.conns {
		t.maintain(fmt.Sprint("defrag ", member+1), fmt.Sprint("defragment m", member+1))
		t.showFiles()
	}
	t.say("A defragmentation has packed the remaining pairs into a new file, one member at a time. " +
		"The files are small again.")
	t.refused()
	t.say("The put is still refused: the alarm does not end by itself.")
	t.maintain("disarm", "disarm the alarm")
	t.showFiles()
	t.put("note", "hi")
	t.showFiles()
	t.say("The operator has disarmed the alarm. Puts work again.")
	t.answer("No", "It takes three steps: compact, defragment every member, and disarm the alarm. Upkeep can be configured to do all three by itself.")
}

// overwrite puts values of 1 MiB in total to one key, and shows the files. It stops at the first error.
func (t *attempt) overwrite() (err error) {
	const puts = 32
	photo := strings.Repeat("x", 1<<20/puts)
	for i := 0; i < puts && err == nil; i++ {
		if err = t.tryPut("photo", photo); i%4 == 3 {
			t.do("advance 200ms") // the members commit, so that the files are up to date when the quota is reached
		}
	}
	t.showFiles()
	return err
}

// refused shows a small put, which must fail.
func (t *attempt) refused() {
	t.expect(t.tryPut("note", "hi") != nil, "a put has succeeded despite the alarm")
	t.showFiles()
}
