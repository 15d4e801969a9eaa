// The inside of one member's file: its index, its B+tree, its four parts and its pages.
// @ts-check
import { html, useEffect, useRef, useState } from "../ui.js";
import { useApp } from "../app.js";
import { compactedOf, isRunning, revisionOf } from "../cluster.js";
import { count } from "../format.js";
import { isFramed } from "../framed.js";
import { Failure } from "../parts.js";
import { usePoll } from "../poll.js";
import { Index, Tree } from "../storage/drawing.js";
import { latestGet, performGet } from "../storage/gets.js";
import { readStorage } from "../storage/read.js";
import { Space } from "../storage/space.js";
import { caption, extend, pageChanges } from "../storage/story.js";
import { Buckets } from "./buckets.js";
import { PageMap } from "./pagemap.js";

/** @typedef {import("../storage/story.js").Story} Story */

/** @type {Map<number, Story>} by member; kept while another view is shown */
const stories = new Map();

const retries = isFramed ? 2 : 0; // a real cluster may never stand still
const censusRest = 20; // counting the pages of a large file takes seconds, so it gets only this part of the time
const longestRestPerMiB = 100; // ms; if a small file takes long, the machine was busy with something else
// The picture of a busy member always lags a little. It gets a warning only if the next one is this late, in ms.
const tolerated = 5000;
const longestQuietRest = 10000; // ms; a longer rest leaves a picture that is old enough for the warning

/** @param {{ bytes?: number }} props bytes is the present size of the file, if it is known */
export function Storage({ bytes }) {
  const app = useApp(), { number, id, name } = app.member ?? {};
  const rested = useRef(0); // the time at which the member may count its pages again
  const isWanted = useRef(false); // whether the user has asked for a reading, which does not wait for that time
  const { value: story, error, again } = usePoll(async (/** @type {AbortSignal} */ signal) => {
    /** @type {import("../storage/read.js").Call} */
    const call = async (path, body) => {
      const begun = performance.now(), response = await app.call(path, body, { signal, timeout: 600000 });
      if (path === "inspect/file" && !isFramed) {
        const longest = longestRestPerMiB * Number(response.file_bytes) / 2 ** 20;
        rested.current = begun + Math.min(censusRest * (performance.now() - begun), longest);
      }
      return response;
    };
    if (performance.now() < rested.current && !isWanted.current) return undefined;
    isWanted.current = false;
    const known = stories.get(number), get = await latestGet();
    const now = await readStorage(call, known?.now, get?.member === id ? get : undefined, retries);
    if (now !== known?.now && !signal.aborted) stories.set(number, extend(known, now));
    return stories.get(number);
  }, [], 1000, 1);
  const refresh = () => {
    isWanted.current = true;
    again();
  };
  useEffect(() => {
    if (story) refresh();
  }, [app.performed]);
  // One reading can fail because the file changes meanwhile, so errors, too, count only if they last.
  const isBehind = Boolean(error) || !app.member?.raft || Boolean(story && lags(story, app.member, bytes));
  const isStale = useLasting(isBehind, story, rested.current) || !isRunning(app.member ?? {});
  const get = (/** @type {string} */ key) => performGet(app, key).then(refresh);
  const asked = app.route.query.page && Number(app.route.query.page); // by a link to a page
  return html`<div class=${`storage-view ${isStale ? "outdated" : ""}`} onClick=${isBehind ? refresh : undefined}>
    <h2 class="muted">Inside the file of ${name}</h2>
    <${Failure} error=${isStale || !story ? error : null} what="the pages of the file" />
    ${story ? html`<p class="latest" role="status">${isStale ? warning(story, name) : caption(story)}</p>
      <div class="parts"><${Index} ...${story} get=${get} /><${Tree} ...${story} />
        <${Space} ...${story} name=${name} /></div>
      <${PageMap} key=${asked} file=${story.now.pages.file} changes=${pageChanges(story)} asked=${asked} />
      <${Buckets} file=${story.now.pages.file} />`
      : !error && html`<p class="muted">Reading the file…</p>`}
  </div>`;
}

/** @type {(story: Story, name: string) => string} */
const warning = ({ now }, name) =>
  `This picture is out of date. It shows an earlier state of ${name}, at revision ${count(now.head.revision)}.`;

/** @type {(story: Story, member: any, bytes?: number) => boolean} reports whether the member has changed since */
function lags({ now: { head, pages } }, member, bytes = pages.bytes) {
  return revisionOf(member) !== head.revision || compactedOf(member) !== head.compacted || bytes !== pages.bytes;
}

/**
 * useLasting reports whether the same story has lagged for too long. due is the earliest time for the next reading.
 * @type {(isLagging: boolean, story: Story, due: number) => boolean}
 */
function useLasting(isLagging, story, due) {
  const [late, setLate] = useState(undefined);
  useEffect(() => {
    setLate(undefined);
    const rest = Math.min(Math.max(0, due - performance.now()), longestQuietRest);
    const timer = isLagging ? setTimeout(() => setLate(story), rest + tolerated) : 0;
    return () => clearTimeout(timer);
  }, [isLagging, story]);
  return isLagging && late === story;
}
