// The buttons that fill the files, and that make a full cluster accept writes again.
import { html } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { encode, encodeText } from "../bytes.js";
import { count } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { Marked } from "../parts.js";
import { defragmentation, progressText } from "./defragment.js";
import { Advice, compact, disarm, useRecoveryPlan } from "./remedy.js";
import { Fill, problemOf, sorted } from "./space.js";

const fillBytes = 1 << 20;

/**
 * nextStep returns the number of the button that does what the server would do first, or 0 if none does.
 * @type {(remedy: import("./remedy.js").Step[], plan: import("./remedy.js").PlanStep[]) => number}
 */
function nextStep([step], [task]) {
  if (step?.action !== "RECOVER") return ["COMPACT", "DEFRAGMENT", "DISARM"].indexOf(step?.action ?? "") + 1;
  return task?.blocked ? 0 : { DEFRAG: 2, RECOVER: 3 }[task?.kind] ?? 0;
}

// Recovery has a button that fills the files, and the three steps of a recovery by hand. During an alarm, it shows the
// advice of the server, and highlights the step that this begins with.
export function Recovery() {
  const { ctl, call, perform, member, cluster } = useApp();
  const { value: status, again } = usePoll((signal) => call("upkeep/status", {}, { signal, timeout: 8000 }), []);
  const members = sorted(status), alarms = status?.alarms || [], remedy = status?.remedy || [];
  const problem = status && problemOf(status), next = nextStep(remedy, useRecoveryPlan(status));
  const revision = Number(remedy.find((step) => step.action === "COMPACT")?.revision ?? revisionOf(member));
  const act = (entry) => async () => { await perform(entry); again(); };
  const fill = act({ same: true, line: `base64 -w0 /dev/urandom | head -c ${fillBytes} | ${ctl} put fill`, run: async () => {
    const noise = new Uint8Array(fillBytes * 3 / 4);
    for (let i = 0; i < noise.length; i += 65536) crypto.getRandomValues(noise.subarray(i, i + 65536));
    const { header } = await call("kv/put", { key: encodeText("fill"), value: encode(new TextEncoder().encode(encode(noise))) }, { timeout: 30000 });
    return `revision ${header.revision}`;
  } });
  const compaction = act({ same: true, line: `${ctl} compact ${revision}`,
    run: () => compact(member.number, revision) });
  const present = cluster.members.filter((m) => !m.removed);
  const defragment = act(defragmentation(ctl, present, member?.number));
  const progress = progressText(status);
  const disarming = act({ same: true, line: `${ctl} alarm disarm`, run: () => disarm(member.number, alarms) });
  const step = (n, name, run, disabled, text) => html`<li class=${n === next ? "next" : ""}
    aria-current=${n === next ? "step" : null}>
    <${Action} class=${n === next ? "main" : ""} disabled=${disabled} act=${run}>${name}</${Action}>${" "}
    <span>${text}</span></li>`;
  const heading = problem ? html`<h2><span class="alarm">▲ ${problem}</span></h2>`
    : html`<h2>Fill the files, and free space</h2>`;
  if (alarms.some(({ type }) => type !== "NOSPACE")) {
    return html`<div class="block">${heading}<${Advice} status=${status} /></div>`;
  }
  return html`<div class="block">${heading}
    ${!problem && html`<p class="actions"><${Action} act=${fill} isRepeatable>Put 1 MiB</${Action}>
      <span class="muted">to the key fill</span></p>`}
    <ol class="steps">
      ${step(1, "Compact", compaction, !status || compactedOf(member) >= revision,
        `deletes the history before revision ${count(revision)}. Its pages become free inside the files.`)}
      ${step(2, "Defragment", defragment, !members.length,
        "packs the pairs into a new file, on one member after the other.")}
      ${step(3, "Disarm", disarming, !alarms.length, "clears the NOSPACE alarm. It returns if a member is still full.")}
    </ol>
    ${progress && html`<p class="progress" role="status"><${Marked} text=${progress} /></p>`}
    ${members.some((m) => Number(m.quota) > 0) && html`<p class="muted">Quota used: <${Fill} members=${members} /></p>`}
    ${problem && html`<div class="brief" tabindex="0" role="group" aria-label="Advice">
      <${Advice} status=${status} /></div>`}</div>`;
}
