// The database file of a member: its size, what fills it, who writes it, and how to make it smaller.
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { encode, encodeText } from "../bytes.js";
import { count, list, percent, plural, size } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { Stale } from "../age.js";
import { Bar, Failure, useLargest } from "../parts.js";
import { PageMap } from "./pagemap.js";
import { Fill, nameOf, partsOf, problemOf, sorted, tooFull } from "./space.js";
import { Usage } from "./usage.js";
import { Writers } from "./writers.js";

export const File = () => html`<${MemberFile} key=${useApp().member?.number} />`;

function MemberFile() {
  const { member, call, route } = useApp();
  const asked = route.query.page && Number(route.query.page); // by a link to a page
  // Reading the pages of a large file takes the member some seconds, so the view refreshes less often.
  const { value: file, error, again } = usePoll((signal) => call("inspect/file", { cells: innerWidth < 600 ? 1500 : 4096 }, { signal, timeout: 600000 }), [], 2000, 20);
  const status = usePoll((signal) => call("upkeep/status", {}, { signal, timeout: 8000 }), [], 1000);
  return html`<section class="view" aria-label="File"><${Stale} />
    <${Failure} error=${error} what="the pages of the file" />
    <div class="wide"><div class="column">
        <div class="block"><h2>Database file of ${member?.name}</h2>${file ? html`<${Sizes} file=${file} />` : html`<p class="muted">${error ? "The state of the file is unknown." : "Reading the file…"}</p>`}</div>
        ${file && html`<${PageMap} key=${asked} file=${file} asked=${asked} />`}
      </div><${Space} status=${status.value} again=${() => { again(); status.again(); }} /></div>
    <div class="halves"><${Usage} /><div class="column"><${Writers} />${file && html`<${Buckets} file=${file} />`}</div></div>
  </section>`;
}

function Sizes({ file }) {
  const bytes = Number(file.file_bytes || 0), used = Number(file.in_use_bytes || 0), quota = Number(file.quota_bytes || 0);
  const largest = useLargest(bytes), free = bytes - used, full = quota > 0 && bytes >= 0.9 * quota;
  const parts = partsOf(file.account, bytes, used);
  return html`<div class="sizes">
      ${quota > 0 && html`<span>quota</span><${Bar} whole=${quota} label=${`${percent(bytes, quota)} of the quota`} parts=${[{ value: bytes, kind: full ? "full" : "used", title: size(bytes) }]} /><span>${size(quota)}, ${percent(bytes, quota)} used</span>`}
      <span>file</span><${Bar} whole=${largest} label=${`${percent(used, bytes)} of the file in use`}
        parts=${parts} /><span>${size(bytes)}, ${percent(free, bytes)} free</span>
    </div>
    ${file.account && html`<p>From the left: ${list(parts.map((part) => part.title))}.
      ${" "}A defragmentation would leave about ${size(file.account.packed)}.</p>`}
    ${free > bytes / 10 && html`<p>${full ? html`<strong>The quota counts the whole file</strong>, with its free pages. So this file is full, although ${percent(free, bytes)} of it is free.` : "Later writes reuse the free pages."}
      ${" "}Only a defragmentation makes the file smaller.</p>`}
    <p class="muted">${plural(file.pages || 0, "page")} of ${size(file.page_size)}: ${count(file.leaf)} with keys and values, ${count(file.overflow)} with the rest of large values, ${plural(file.branch || 0, "branch page")}, ${count(Number(file.free || 0) + Number(file.pending || 0))} free.</p>`;
}

const fillBytes = 1000000;

// Space has a button that fills the file, and the three steps after which a full cluster accepts writes again. The next step is highlighted.
function Space({ status, again }) {
  const { ctl, call, perform, member } = useApp();
  const revision = revisionOf(member), members = sorted(status), alarms = status?.alarms || [];
  const problem = status && problemOf(status), full = tooFull(members), compacted = compactedOf(member) >= revision;
  const next = !problem ? 0 : !compacted ? 1 : full.length ? 2 : 3;
  const act = (entry) => async () => { await perform(entry); again(); };
  const fill = act({ same: true, line: `base64 -w0 /dev/urandom | head -c ${fillBytes} | ${ctl} put fill`, run: async () => {
    const noise = new Uint8Array(fillBytes * 3 / 4);
    for (let i = 0; i < noise.length; i += 65536) crypto.getRandomValues(noise.subarray(i, i + 65536));
    const { header } = await call("kv/put", { key: encodeText("fill"), value: encode(new TextEncoder().encode(encode(noise))) }, { timeout: 30000 });
    return `revision ${header.revision}`;
  } });
  const compact = act({ same: true, line: `${ctl} compact ${revision}`, run: async () => {
    await call("kv/compaction", { revision: String(revision), physical: true }, { timeout: 60000 });
    return "deleted the older history; the files keep their size";
  } });
  const defragment = act({ line: `${ctl} maintenance run defrag --cluster`, run: async () => {
    const { run } = await call("upkeep/run", { kind: "DEFRAG" });
    for (;;) {
      const { runs = [] } = await call("upkeep/status");
      const it = runs.find((r) => r.id === run);
      if (it?.state === "FAILED" || it?.state === "CANCELLED") throw new Error(it.message);
      if (!it || it.state) return "defragmented all members";
      await new Promise((done) => setTimeout(done, 500));
    }
  } });
  const disarm = act({ same: true, line: `${ctl} alarm disarm`, run: async () => {
    for (const a of alarms) await call("maintenance/alarm", { action: "DEACTIVATE", memberID: a.member, alarm: a.type });
    return `disarmed ${plural(alarms.length, "alarm")}`;
  } });
  const step = (n, name, run, disabled, text) => html`<li class=${n === next ? "next" : ""} aria-current=${n === next ? "step" : null}><button class=${n === next ? "main" : ""} disabled=${disabled} onClick=${run}>${name}</button> <span>${text}</span></li>`;
  return html`<div class=${problem ? "block urgent" : "block"}><h2>${problem ? html`<span class="alarm">▲ ${problem}</span>` : "Fill the files, and free space"}</h2>
    ${!problem && html`<p class="actions"><button onClick=${fill}>Put 1 MB</button><span class="muted">to the key fill</span></p>`}
    <ol class="steps">
      ${step(1, "Compact", compact, !revision || compacted, "deletes old values. Their pages become free inside the files.")}
      ${step(2, "Defragment", defragment, !members.length,
        "packs the pairs into a new file, on one member after the other.")}
      ${step(3, "Disarm", disarm, !alarms.length || full.length > 0, !alarms.length ? "clears the alarm, if one is raised." : full.length ? `clears the alarm. First, ${list(full.map(nameOf))} must be below 90 % of the quota.` : "clears the alarm. Then all members accept writes again.")}
    </ol>
    ${members.some((m) => Number(m.quota) > 0) && html`<p class="muted">Quota used: <${Fill} members=${members} /></p>`}</div>`;
}

function Buckets({ file }) {
  const buckets = (file.buckets || []).filter((b) => Number(b.keys || 0)).sort((a, b) => Number(b.allocated_bytes || 0) - Number(a.allocated_bytes || 0));
  return html`<div class="block"><h2>Buckets <span class="muted">that are not empty</span></h2><div class="scroll" tabindex="0"><table>
    <thead><tr><th>bucket</th><th class="number">keys</th><th class="number">pages</th><th class="number">fill</th></tr></thead>
    <tbody>${buckets.map((b) => html`<tr><th>${b.name}<br /><small>${b.holds}</small></th><td class="number">${count(b.keys)}</td>
      <td class="number">${count(Number(b.branch || 0) + Number(b.leaf || 0) + Number(b.overflow || 0))}</td><td class="number">${percent(Number(b.used_bytes || 0), Number(b.allocated_bytes || 0))}</td></tr>`)}</tbody></table></div></div>`;
}
