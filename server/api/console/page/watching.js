// The watch of this page. It continues while the page shows other views.
import { useEffect, useState } from "./ui.js";
import { call, stream } from "./api.js";
import { decode, wholeCharacters } from "./bytes.js";

const kept = 100; // number of events to keep
const keptBytes = 512; // of each value; more than the view shows

let watch = null; // { member, prefix, range, name, ended, count, events, next, stalled, isCreated }
let note = null; // why the last watch ended: { text, prefix, from }
let drawing = 0;
const views = new Set();
const draw = () => { drawing ||= requestAnimationFrame(() => { drawing = 0; views.forEach((redraw) => redraw({})); }); };

// crypto.randomUUID exists only with TLS or on localhost.
const randomName = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/** @type {(value: Uint8Array) => Uint8Array} */
const head = (value) => value.length > keptBytes ? wholeCharacters(value.slice(0, keptBytes)) : value;

// useWatch returns the watch and the reason why the last one ended. Either may be null.
export function useWatch() {
  const [, redraw] = useState();
  useEffect(() => {
    views.add(redraw);
    return () => views.delete(redraw);
  }, []);
  return { watch: watch?.isCreated ? watch : null, note };
}

/** @type {(member: number, key: string, revision: string) => Promise<boolean>} */
const isCompacted = (member, key, revision) =>
  call(member, "kv/range", { key, revision, serializable: true, count_only: true })
    .then(() => false, (error) => error.message.includes("has been compacted"));

// openWatch watches a range of keys, from a revision or from now on. prefix is what the user has typed for the range.
// It returns the first revision once the watcher exists.
export async function openWatch(member, { prefix, range }, from) {
  closeWatch();
  const w = watch = {
    member, prefix, range, name: randomName(), ended: new AbortController(), count: 0, events: [],
    next: Number(from || 0), stalled: false, isCreated: false,
  };
  // A member confirms even a watch from a compacted revision, and cancels it only in its next message.
  const willBeCancelled = Boolean(from) && await isCompacted(member.number, range.key, from);
  return new Promise((created, refused) => {
    const end = (text, next) => {
      if (watch === w) {
        watch = null;
        note = { text, prefix, from: next };
        draw();
      }
      refused(new Error(text)); // has no effect if the watcher was already created
      w.ended.abort();
    };
    stream(member.number, "watch", { create_request: { ...range, start_revision: from || "0" } }, (m) => {
      if (m.compact_revision) return end(`The history starts at revision ${m.compact_revision}. Read the current values, and watch from the revision after them.`);
      if (m.canceled) return end(`The member has cancelled the watch: ${m.cancel_reason || "no reason given"}.`);
      if (m.created && !willBeCancelled) {
        w.isCreated = true;
        w.next ||= Number(m.header.revision) + 1;
        created(w.next);
      }
      const events = (m.events || []).map((e) => ({
        deleted: e.type === "DELETE", revision: Number(e.kv.mod_revision), key: decode(e.kv.key),
        value: head(decode(e.kv.value)),
      }));
      if (events.length) {
        w.count += events.length;
        w.next = events.at(-1).revision + 1;
        w.events = [...events.reverse(), ...w.events].slice(0, kept);
      }
      draw();
    }, { signal: w.ended.signal, name: w.name }).then(() => end(`${member.name} has ended the watch. Clients continue on another member, from the revision after their last event.`, w.next),
      () => end(`The connection to ${member.name} has ended. Clients continue on another member, from the revision after their last event.`, w.next));
    draw();
  });
}

export function closeWatch() {
  const w = watch;
  watch = note = null;
  w?.ended.abort();
  draw();
}

/** forgetNote removes the reason why the last watch ended. */
export function forgetNote() {
  note = null;
  draw();
}

export function markStalled(stalled) {
  if (watch) watch.stalled = stalled;
  draw();
}
