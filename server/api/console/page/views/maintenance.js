// The maintenance of the cluster: the current task, waiting tasks with the reasons, planned tasks, and past events.
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { clock, count, hex, percent, plural, size, span } from "../format.js";
import { Excerpt } from "../excerpt.js";
import { word } from "../shell.js";
import { decode, show } from "../bytes.js";
import { Stale } from "../age.js";
import { Bar, Failure, Line, Marked, Table, useLargest } from "../parts.js";
import { Problem } from "./remedy.js";
import { isOpen, partsOf, problemOf, sorted } from "./space.js";

const kinds = {
  DEFRAG: "defragment", COMPACT: "compact", MOVE_LEADER: "move leadership", RECOVER: "recover", BACKUP: "backup",
  CHECK: "check", REBUILD: "rebuild", RESTORE: "restore", MEMBERS: "change membership",
};
const kind = (k) => kinds[k] || "maintenance";

const mostEvents = 50;

export const Maintenance = () => html`<${MemberMaintenance} key=${useApp().member?.number} />`;

function MemberMaintenance() {
  const { member, call } = useApp();
  const status = usePoll((signal) => call("upkeep/status", {}, { signal, timeout: 8000 }), [member?.number]);
  const plan = usePoll((signal) => call("upkeep/plan", {}, { signal, timeout: 8000 }), [member?.number], 5000);
  const history = usePoll((signal) => call("upkeep/history", { limit: String(mostEvents + 1) }, { signal }),
    [member?.number], 2000);
  const events = [...history.value?.events ?? []].reverse();
  const s = status.value;
  const name = (id) => Number(id || 0) ? s?.members?.find((m) => m.member === id)?.name || hex(id) : "the cluster";
  // Omit a recovery that waits for a request if the problem at the top of the view already explains it.
  const steps = (plan.value?.steps || []).filter((p) => !(p.kind === "RECOVER" && p.blocked && s && problemOf(s)));
  const waiting = (s?.waiting || []).filter((w) => w.kind !== "RECOVER" && !steps.some((p) => p.kind === w.kind && p.member === w.member));
  const again = () => { status.again(); plan.again(); history.again(); };
  return html`<section class="view" aria-label="Maintenance"><${Stale} />
    <${Failure} error=${status.error} what="the state of maintenance" />
    ${!s && !status.error && html`<p class="muted">Loading…</p>`}
    ${s && html`<${Problem} status=${s} again=${again} title=${(task) => `${kind(task.kind)} ${name(task.member)}`} />
      <${Problems} problems=${s.problems || []} />
      <div class="wide"><div class="view" style=${{ padding: 0 }}>
        <${Open} status=${s} waiting=${waiting} name=${name} />
        <div class="block"><h2>Next</h2>${steps.length ? html`<table><tbody>${steps.map((p) => html`<tr><th>${kind(p.kind)} ${name(p.member)}</th><td><${Marked} text=${p.reason} />${p.blocked ? html`<br /><span class="muted">waiting: <${Marked} text=${p.blocked} /></span>` : ""}</td></tr>`)}</tbody></table>`
          : !plan.value ? html`<${Failure} error=${plan.error} what="the plan" />`
          : html`<p>Nothing is due. ${plan.value.rule
            ? html`Members are defragmented when <code>${plan.value.rule}</code>.` : ""}</p>`}</div>
      </div><${Steer} status=${s} again=${again} /></div>
      <${Figures} members=${sorted(s)} />
      <${Limits} />`}
    ${!status.error && html`<${Failure} error=${history.error} what="the past events" />`}
    ${history.value && html`<div class="block"><h2>Past events</h2><div class="scroll" tabindex="0"><table>
      <tbody>${events.slice(0, mostEvents).map((e) => html`<tr key=${e.sequence}>
      <td class="muted name">${clock(e.time)}</td>
      <td class="name">${(e.type || "NOTE").toLowerCase().replaceAll("_", " ")}</td>
      <td class="name">${e.kind ? `${kind(e.kind)} ` : ""}${Number(e.member || 0) ? name(e.member) : ""}</td>
      <td>${reasonOf(e)}${e.outcome?.duration
        ? html` <small>${span(Number(e.outcome.duration) / 1e6)}</small>` : ""}</td></tr>`)}</tbody></table></div>
      <${Excerpt} shown=${mostEvents} hasMore=${events.length > mostEvents} noun="event" which="the latest %" />
    </div>`}
  </section>`;
}

const freed = (outcome) => Number(outcome?.size_after) ? `from ${size(outcome.size_before)} to ${size(outcome.size_after)}` : "";

/**
 * reasonOf shows the reason of an event. That of a pause is a user's text, in which nothing is a command.
 * @param {{type?: string, reason?: string, outcome?: Parameters<typeof freed>[0]}} e
 */
const reasonOf = (e) => e.type === "PAUSED" || e.type === "RESUMED"
  ? e.reason
  : html`<${Marked} text=${e.reason || freed(e.outcome)} />`;

/**
 * Problems lists the problems that `maintenance status` prints.
 * @param {{problems: string[]}} props
 */
function Problems({ problems }) {
  if (!problems.length) return null;
  return html`<div class="block"><h2>Problems</h2>
    ${problems.map((text) => html`<p><strong class="alarm">▲</strong> <${Marked} text=${text} /></p>`)}</div>`;
}

function Open({ status, waiting, name }) {
  const { open, paused } = status, runs = (status.runs || []).filter(isOpen);
  return html`<div class="block"><h2>Current task</h2>
    ${paused && html`<p><strong>Paused</strong>${paused.reason ? `: ${paused.reason}` : ""}, since ${clock(paused.since)}.</p>`}
    ${open ? html`<p><strong>${kind(open.kind)} ${name(open.member)}</strong>: ${open.reason}</p>
      <${Bar} label=${percent(Number(open.done || 0), Number(open.total || 0))} whole=${Number(open.total || 0)} parts=${[{ value: Number(open.done || 0), kind: "used" }]} /><p class="muted">${open.phase}${Number(open.total || 0) ? `, ${percent(Number(open.done || 0), Number(open.total))}` : ""}</p>` : !paused && (runs.length ? runs.map((r) => html`<p key=${r.id}><strong>${kind(r.kind)}</strong>: the next task starts soon.</p>`) : html`<p>No task is running.</p>`)}
    ${waiting.length > 0 && html`<table><tbody>${waiting.map((w) => html`<tr><th>${kind(w.kind)} ${name(w.member)}</th><td>waiting since ${clock(w.since)}: <${Marked} text=${w.reason} /></td></tr>`)}</tbody></table>`}</div>`;
}

// Steer requests maintenance runs, and pauses or resumes all maintenance.
function Steer({ status, again }) {
  const { ctl, call, perform } = useApp();
  const [what, setWhat] = useState("DEFRAG");
  const [whom, setWhom] = useState("");
  const members = status.members || [], chosen = members.find((m) => m.member === whom);
  const runs = { DEFRAG: "defrag", CHECK: "check", RECOVER: "recover", BACKUP: "backup" };
  const act = async (entry) => { await perform(entry); again(); };
  const run = () => act({
    line: `${ctl} maintenance run ${runs[what]} ${chosen ? `--member ${word(chosen.name)}` : "--cluster"}`,
    run: async () => `run ${(await call("upkeep/run", { kind: what, members: whom ? [whom] : [] })).run}`,
  });
  const pause = () => act({ line: `${ctl} maintenance pause`, run: async () => {
    await call("upkeep/pause", { reason: "requested in the console" });
    return "paused all maintenance except backups, until you resume it";
  } });
  const resume = () => act({ line: `${ctl} maintenance resume`, run: async () => { await call("upkeep/resume", {}); return "resumed maintenance"; } });
  return html`<form class="block"><h2>Run a task now</h2>
    <label>Task <select value=${what} onChange=${(e) => setWhat(e.target.value)}>${Object.keys(runs).map((k) => html`<option value=${k}>${kind(k)}</option>`)}</select></label>
    <label>Members <select value=${whom} onChange=${(e) => setWhom(e.target.value)}><option value="">all members, one at a time</option>${members.map((m) => html`<option value=${m.member}>${m.name}</option>`)}</select></label>
    <p class="actions"><${Action} class="main" submits act=${run} question=${[what, whom]}>Run</${Action}>
      <${Action} act=${status.paused ? resume : pause}>${status.paused ? "Resume all" : "Pause all"}</${Action}>
    </p></form>`;
}

/**
 * alarmsOf returns everything that is wrong with the file or the disk of a member, or "".
 * @type {(m: { corrupt?: boolean, damage?: string, no_space?: boolean, full_disk?: object, low_disk?: object })
 *   => string}
 */
const alarmsOf = (m) => [
  m.corrupt ? "CORRUPT" : m.damage && "corrupt file",
  m.full_disk ? "disk full" : m.no_space && "NOSPACE",
  !m.full_disk && m.low_disk && "disk almost full",
].filter(Boolean).join(", ");

function Figures({ members }) {
  const largest = useLargest(Math.max(0, ...members.map((m) => Number(m.file || 0))));
  return html`<div class="block"><h2>${plural(members.length, "member")}</h2><${Table}><thead><tr><td></td><th>state</th><td></td><th class="number">file</th><th class="number">free in file</th><th class="number">quota</th><th class="number">disk free</th></tr></thead>
    <tbody>${members.map((m) => {
      const file = Number(m.file || 0), used = Number(m.in_use || 0);
      const jobs = (m.jobs || []).map((j) => `${j.job}${Number(j.total) ? ` ${percent(Number(j.done || 0), Number(j.total))}` : ""}`).join(", ");
      const alarms = alarmsOf(m), activity = m.unhealthy || jobs || m.busy;
      return html`<tr><th>${m.name || hex(m.member)}${m.is_leader ? " ◆" : ""}</th>
        <td>${alarms ? html`<strong class="alarm">▲ ${alarms}</strong> ${jobs}` : activity || "healthy"}</td>
        <td class="bars"><${Bar} label=${`${size(file)}, ${percent(file - used, file)} free`} whole=${largest}
          parts=${partsOf(m.account, file, used)} /></td>
        ${!file ? html`<td class="number" colspan="4">–</td>` : html`<td class="number">${size(file)}</td><td class="number">${percent(file - used, file)}</td><td class="number">${Number(m.quota) > 0 ? percent(file, Number(m.quota)) + " used" : "none"}</td><td class="number">${Number(m.disk_free) < 0 ? "–" : size(m.disk_free)}</td>`}</tr>`;
    })}</tbody></${Table}></div>`;
}

// Limits shows the limits of prefixes and users, how much of them is used, and the requests that were delayed or refused.
function Limits() {
  const { member, call, ctl } = useApp();
  const { value, error } = usePoll((signal) => call("upkeep/limits", {}, { signal, timeout: 8000 }), [member?.number], 2000);
  const limits = value?.limits || [];
  const sender = (r) => r ? `${clock(r.time)}${r.user ? ` by ${r.user}` : ""}${r.address ? ` from ${r.address}` : ""}` : "";
  const used = (text, now, most, counted) => !counted ? "–" : Number(most || 0) ? `${text(now)} of ${text(most)}` : text(now);
  return html`<div class="block"><h2>Limits</h2><${Failure} error=${error} what="the limits" />
    ${value?.suspended && html`<p class="failure">${value.suspended}</p>`}
    ${value && !limits.length && html`<p>There are no limits.</p>`}
    ${limits.length > 0 && html`<${Table}><thead><tr><th>prefix or user</th><th class="number">bytes</th><th class="number">keys</th><th class="number">writes/s</th><th class="number">reads/s</th><th class="number">waiting</th><th class="number">refused</th><th>last refused</th></tr></thead>
    <tbody>${limits.map((u) => {
      const l = u.limit, counted = Number(l.bytes || 0) + Number(l.keys || 0) > 0;
      return html`<tr key=${(l.user || "") + "/" + (l.prefix || "")}><th>${l.user ? `user ${l.user}` : l.prefix ? show(decode(l.prefix), 80) : "all keys"}${u.label ? html`<br /><small>${u.label}</small>` : ""}${u.counting ? html`<br /><small>still counting</small>` : ""}</th>
        <td class="number">${used(size, u.bytes, l.bytes, counted)}</td><td class="number">${used(count, u.keys, l.keys, counted)}</td>
        <td class="number">${Number(l.writes || 0) ? count(l.writes) : "–"}</td><td class="number">${Number(l.reads || 0) ? count(l.reads) : "–"}</td>
        <td class="number" title=${sender(u.last_waited) || null}>${count(u.waiting)}</td><td class="number">${count(u.refused)}</td><td>${sender(u.last_refused)}</td></tr>`;
    })}</tbody></${Table}>`}
    <${Line}>${ctl} limit${limits.length ? "" : " set PREFIX --bytes 1GiB --writes 500/s"}</${Line}></div>`;
}
