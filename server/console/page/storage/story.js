// Compares two states of a member's storage, and says what has happened in between.
// @ts-check
import { count, plural, size } from "../format.js";
import { changesOf, savedOf, validOf } from "./read.js";

/**
 * @typedef {import("./read.js").Stored} Stored
 * @typedef {{ now: Stored, before: Stored }} Story before is the state before the latest event, or the first one
 */

/** @type {(story: Story) => boolean} only a new file shrinks, or counts its commits from the start */
export function isRewritten({ now, before }) {
  const { commit, root } = validOf(now.tree);
  // The playground reads from a copy of the cluster, which may have been one commit ahead.
  if (before.tree.metas.some((m) => m.commit === commit && m.root === root)) return false;
  return now.pages.count < before.pages.count || commit < validOf(before.tree).commit;
}

/**
 * extend adds a state to a story. A commit is no event of its own: it completes the put or the compaction before it.
 * @type {(story: Story | undefined, now: Stored) => Story}
 */
export function extend(story, now) {
  if (!story) return { now, before: now };
  const before = story.now;
  const isEvent = now.revision !== before.revision || now.compacted !== before.compacted
    || isRewritten({ now, before });
  return { now, before: isEvent ? before : story.before };
}

/** @type {(story: Story) => string} */
export function caption({ now, before }) {
  const [bytes, earlier] = [size(now.pages.bytes), size(before.pages.bytes)];
  if (now.revision < before.revision) return `The store has gone back to revision ${count(now.revision)}.`;
  if (isRewritten({ now, before })) return `The member has a new file of ${bytes}. The old one had ${earlier}.`;
  if (now.compacted > before.compacted) {
    return `The history is compacted at revision ${count(now.compacted)}. The file still has ${bytes}, `
      + `of which ${size(now.pages.freeBytes)} are free.`;
  }
  const added = now.revision - before.revision, last = changesOf(now).at(-1);
  if (added === 0) {
    return last ? "A read goes from the key to a revision in the index, and from there to a leaf of the tree."
      : "The store is empty. Put a key, and see where it goes.";
  }
  const what = added > 1 || last?.revision !== now.revision ? `The index has ${plural(added, "new revision")}`
    : `Revision ${count(now.revision)} ${last.isTombstone ? "is a tombstone for" : "puts"} “${last.key}”`;
  if (savedOf(now) < now.revision) return `${what}. The file follows with the next commit.`;
  return `${what}. The changed pages were copied${bytes === earlier ? "" : `, and the file has grown to ${bytes}`}.`;
}
