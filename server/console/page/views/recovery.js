// The buttons that fill the files, and that make a full cluster accept writes again.
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { encode, encodeText } from "../bytes.js";
import { list, plural } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { Marked } from "../parts.js";
import { defragmentation, progressText } from "./defragment.js";
import { Fill, nameOf, problemOf, sorted, tooFull } from "./space.js";

const fillBytes = 1 << 20;

// Recovery has a button that fills the files, and the three steps of a recovery. The next step is highlighted.
export function Recovery() {
  const { ctl, call, perform, member, cluster } = useApp();
  const { value: status, again } = usePoll((signal) => call("upkeep/status", {}, { signal, timeout: 8000 }), []);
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
  const present = cluster.members.filter((m) => !m.removed);
  const defragment = act(defragmentation(ctl, present, member?.number));
  const progress = progressText(status);
  const disarm = act({ same: true, line: `${ctl} alarm disarm`, run: async () => {
    for (const a of alarms) await call("maintenance/alarm", { action: "DEACTIVATE", memberID: a.member, alarm: a.type });
    return `disarmed ${plural(alarms.length, "alarm")}`;
  } });
  const step = (n, name, run, disabled, text) => html`<li class=${n === next ? "next" : ""} aria-current=${n === next ? "step" : null}><button class=${n === next ? "main" : ""} disabled=${disabled} onClick=${run}>${name}</button> <span>${text}</span></li>`;
  return html`<div class="block"><h2>${problem ? html`<span class="alarm">▲ ${problem}</span>` : "Fill the files, and free space"}</h2>
    ${!problem && html`<p class="actions"><button onClick=${fill}>Put 1 MiB</button><span class="muted">to the key fill</span></p>`}
    <ol class="steps">
      ${step(1, "Compact", compact, !revision || compacted, "deletes old values. Their pages become free inside the files.")}
      ${step(2, "Defragment", defragment, !members.length,
        "packs the pairs into a new file, on one member after the other.")}
      ${step(3, "Disarm", disarm, !alarms.length || full.length > 0, !alarms.length ? "clears the alarm, if one is raised." : full.length ? `clears the alarm. First, ${list(full.map(nameOf))} must be below 90 % of the quota.` : "clears the alarm. Then all members accept writes again.")}
    </ol>
    ${progress && html`<p class="progress" role="status"><${Marked} text=${progress} /></p>`}
    ${members.some((m) => Number(m.quota) > 0) && html`<p class="muted">Quota used: <${Fill} members=${members} /></p>`}</div>`;
}
