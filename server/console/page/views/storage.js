// The view Storage: the index, the B+tree and the pages of one member, next to the files of all members.
// @ts-check
import { html } from "../ui.js";
import { Stale } from "../age.js";
import { call } from "../api.js";
import { useApp } from "../app.js";
import { isFramed } from "../framed.js";
import { Failure } from "../parts.js";
import { usePoll } from "../poll.js";
import { Files, Index, Strip, Tree } from "../storage/drawing.js";
import { readStorage } from "../storage/read.js";
import { caption, extend } from "../storage/story.js";

/** @typedef {{ number: number, name: string, here: boolean, removed: boolean, raft?: object }} Member */

/** @type {Map<number, import("../storage/story.js").Story>} by member; kept while another view is shown */
const stories = new Map();

const retries = isFramed ? 2 : 0; // a real cluster may never stand still

export const Storage = () => html`<${MemberStorage} key=${useApp().member?.number} />`;

function MemberStorage() {
  const app = useApp(), number = app.member?.number;
  const { value: story, error } = usePoll(async (/** @type {AbortSignal} */ signal) => {
    const known = stories.get(number);
    const now = await readStorage((path, body) => app.call(path, body, { signal, timeout: 600000 }), known?.now, retries);
    if (now !== known?.now && !signal.aborted) stories.set(number, extend(known, now));
    return stories.get(number);
  }, [], 1000, 20); // counting the pages of a large file takes the member some seconds
  /** @type {Member[]} */ const all = app.cluster.members;
  const members = all.filter((m) => m.here && !m.removed);
  const files = usePoll(() => Promise.all(members.map(readFile)), members.map((m) => m.raft && m.number));
  return html`<section class="view storage-view" aria-label="Storage"><${Stale} />
    <${Failure} error=${error} what="the pages of the file" />
    ${story ? html`<p class="latest" role="status">${caption(story)}</p>
      <div class="parts"><${Index} ...${story} /><${Tree} ...${story} /><${Files} files=${files.value ?? []} />
        <${Strip} ...${story} name=${app.member.name} /></div>`
          : !error && html`<p class="muted">Reading the file…</p>`}
  </section>`;
}

/** @type {(member: Member) => Promise<import("../storage/drawing.js").File>} */
async function readFile({ number, name, raft }) {
  const status = raft ? await call(number, "maintenance/status", {}, { timeout: 2000 }).catch(() => ({})) : {};
  const [bytes, used, quota] = [status.dbSize, status.dbSizeInUse, status.dbSizeQuota].map((n) => Number(n ?? 0));
  return { name, bytes, used, quota, alarms: String(status.errors).match(/NOSPACE|CORRUPT/g) ?? [] };
}
