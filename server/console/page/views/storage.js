// The view Storage: the index, the B+tree and the pages of one member, next to the files of all members.
// @ts-check
import { html, useEffect, useRef, useState } from "../ui.js";
import { Stale } from "../age.js";
import { useApp } from "../app.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { count } from "../format.js";
import { isFramed } from "../framed.js";
import { Failure } from "../parts.js";
import { usePoll } from "../poll.js";
import { Index, Tree } from "../storage/drawing.js";
import { readFiles } from "../storage/files.js";
import { latestGet, performGet } from "../storage/gets.js";
import { readStorage } from "../storage/read.js";
import { Files, Space } from "../storage/space.js";
import { caption, extend } from "../storage/story.js";

/**
 * @typedef {import("../storage/files.js").File} File
 * @typedef {import("../storage/story.js").Story} Story
 */

/** @type {Map<number, Story>} by member; kept while another view is shown */
const stories = new Map();

const retries = isFramed ? 2 : 0; // a real cluster may never stand still
const tolerated = 2000; // ms for which the picture may lag without a warning; it is read once per second

export const Storage = () => html`<${MemberStorage} key=${useApp().member?.number} />`;

function MemberStorage() {
  const app = useApp(), { number, id, name } = app.member ?? {};
  const { value: story, error, again } = usePoll(async (/** @type {AbortSignal} */ signal) => {
    /** @type {import("../storage/read.js").Call} */
    const call = (path, body) => app.call(path, body, { signal, timeout: 600000 });
    const known = stories.get(number), get = await latestGet();
    const now = await readStorage(call, known?.now, get?.member === id ? get : undefined, retries);
    if (now !== known?.now && !signal.aborted) stories.set(number, extend(known, now));
    return stories.get(number);
  }, [], 1000, 20); // counting the pages of a large file takes the member some seconds
  /** @type {import("../storage/files.js").Member[]} */ const all = app.cluster.members;
  const members = all.filter((m) => m.here && !m.removed), last = useRef();
  /** @type {{ value?: File[] }} */ const { value: files = [] } = usePoll(
    async () => last.current = await readFiles(members, number, last.current), members.map((m) => m.raft && m.number));
  const hasLagged = useLasting(story && lags(story, app.member, files), story);
  const isStale = Boolean(error) || !app.member?.raft || hasLagged;
  const get = (/** @type {string} */ key) => performGet(app, key).then(again);
  return html`<section class=${`view storage-view ${isStale ? "outdated" : ""}`} aria-label="Storage"><${Stale} />
    <${Failure} error=${error} what="the pages of the file" />
    ${story ? html`<p class="latest" role="status">${isStale ? warning(story, name) : caption(story)}</p>
      <div class="parts"><${Index} ...${story} get=${get} /><${Tree} ...${story} /><${Files} files=${files} />
        <${Space} ...${story} name=${name} /></div>`
          : !error && html`<p class="muted">Reading the file…</p>`}
  </section>`;
}

/** @type {(story: Story, name: string) => string} */
const warning = ({ now }, name) =>
  `This picture is out of date. It shows an earlier state of ${name}, at revision ${count(now.head.revision)}.`;

/** @type {(story: Story, member: any, files: File[]) => boolean} reports whether the member has changed since */
function lags({ now: { head, pages } }, member, files) {
  const bytes = files.find(({ name }) => name === member?.name)?.bytes || pages.bytes;
  return revisionOf(member) !== head.revision || compactedOf(member) !== head.compacted || bytes !== pages.bytes;
}

/** @type {(isLagging: boolean, story: Story) => boolean} reports whether the same story has lagged for too long */
function useLasting(isLagging, story) {
  const [late, setLate] = useState(undefined);
  useEffect(() => {
    setLate(undefined);
    const timer = isLagging ? setTimeout(() => setLate(story), tolerated) : 0;
    return () => clearTimeout(timer);
  }, [isLagging, story]);
  return isLagging && late === story;
}
