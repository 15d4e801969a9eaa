// Package safety keeps the state that a recovery replaces, as a snapshot in the folder safety of the data directory.
//
// A forced member saves its database when it applies the entry that compacts the history. Nothing else runs yet, so
// [Folder.Save] is all that it needs.
//
// During an online restore, clients write until the command is applied, and a copy at that moment would block them.
// But the old database file is about to become useless, so the member keeps the file itself:
//
//	before the command    Save          NAME is a copy of the database. A restore of a revision is prepared from it
//	apply, before swap    KeepReplaced  NAME.replaced is a second name of the database file
//	after the swap        Complete      NAME.replaced gets the SHA-256 that ends a snapshot, and is renamed to NAME
//
// The second name is durable before the swap, so no crash loses an acknowledged write. A start completes the work.
//
// The folder belongs to one member, and is no part of the replicated state. No failure in it stops apply.
package safety
