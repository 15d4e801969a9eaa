// The watchers of a member, with their lag, and the leases, with their remaining TTLs.
import { html, useLayoutEffect, useRef, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { call as callMember, stall } from "../api.js";
import { usePoll } from "../poll.js";
import { decode, encodeText, rangeOf, show } from "../bytes.js";
import { Excerpt } from "../excerpt.js";
import { count, hex, list, plural, span } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { keyNames } from "../names.js";
import { rangeText } from "../ranges.js";
import { useReadable } from "../readable.js";
import { putLine, watchLine } from "../shell.js";
import { Stale } from "../age.js";
import { closeWatch, forgetNote, markStalled, openWatch, useWatch } from "../watching.js";
import { Bar, Failure, Table, moveTo } from "../parts.js";
import { Alarm, useProblem } from "./alarm.js";
import { fallBehind } from "./backlog.js";

export function Watchers() {
  const { member } = useApp(), problem = useProblem();
  return html`<section class="view" aria-label="Watchers and leases"><${Alarm} problem=${problem} /><${Stale} />
    <${Own} /><${List} key=${`watchers ${member?.number}`} /><${Leases} key=${`leases ${member?.number}`} /></section>`;
}

function List() {
  const { member, call } = useApp();
  const { value, error } = usePoll((signal) => call("inspect/watchers", { limit: "200" }, { signal }), [member?.number]);
  const watchers = value?.watchers || [], current = Number(value?.revisions?.current || 0);
  const lag = (w) => Math.max(0, current + 1 - Number(w.next_revision || 0));
  return html`<div class="block"><h2>Watchers of ${member?.name} <span class="muted">${value ? `${plural(value.total || 0, "watcher")} on ${plural(value.streams || 0, "stream")}` : ""}</span></h2>
    <${Failure} error=${error} what="the watchers" />
    ${watchers.length > 0 && html`<${Cursors} watchers=${watchers} current=${current} lag=${lag} />`}
    ${watchers.length > 0 && html`<${Table}><thead><tr><th>keys</th><th>client</th><th class="number">next revision</th><th class="number">behind</th><th class="number">queued</th><th>state</th></tr></thead>
      <tbody>${watchers.map((w) => html`<tr key=${`${w.stream}/${w.id || 0}`}><th>${rangeText(w)}</th><td class="address">${w.client === gateway ? "over HTTP" : w.client}</td><td class="number">${count(w.next_revision)}</td>
        <td class="number">${Number(w.next_revision) > current + 1 ? "waits" : count(lag(w))}</td><td class="number">${count(w.queued)}</td><td>${w.state}</td></tr>`)}</tbody></${Table}>
      <${Excerpt} shown=${watchers.length} total=${value.total} noun="watcher" which="the % that lag most" />`}
  </div>`;
}

const gateway = "bufconn"; // the address that older members report for all clients over HTTP

// Cursors draws the next revision of each watcher on a line. The line ends at the current revision.
function Cursors({ watchers, current, lag }) {
  const { scale } = useApp();
  const box = useRef();
  const [width, setWidth] = useState(800);
  useLayoutEffect(() => {
    const measure = new ResizeObserver(() => setWidth(box.current.clientWidth));
    measure.observe(box.current);
    return () => measure.disconnect();
  }, []);
  const least = Math.min(current - 9, ...watchers.map((w) => Number(w.next_revision)));
  const low = Math.max(1, least), high = current + 1;
  // Watchers that wait for revisions after the next one share a place at the right edge.
  const awaited = Math.min(...watchers.map((w) => Number(w.next_revision)).filter((r) => r > high)), edge = awaited < Infinity ? 110 : 60;
  const x = (r) => r > high ? width - 10 * scale : 20 * scale + (width - edge * scale) * (r - low) / Math.max(1, high - low);
  const places = new Map();
  for (const w of watchers) {
    const next = Math.min(Number(w.next_revision), high + 1);
    places.set(next, [...(places.get(next) || []), w]);
  }
  const textAt = (r, all) => r > high ? `wait${all.length > 1 ? "" : "s"} for ${count(awaited)}` : all.length > 1 ? count(all.length) : r <= current ? `−${count(current + 1 - r)}` : "";
  const y = 22 * scale;
  return html`<div ref=${box}><svg class="rulers" width=${width} height=${62 * scale} role="img" aria-label=${`${plural(watchers.filter((w) => lag(w) > 0).length, "watcher")} behind revision ${current}`}>
    <line class="axis" x1=${x(low)} x2=${x(high)} y1=${y} y2=${y} />
    <text class="mark" x=${x(low)} y=${y - 8 * scale} text-anchor="middle">${count(low)}</text><text class="mark" x=${x(high)} y=${y - 8 * scale} text-anchor="middle">next ${count(high)}</text>
    ${[...places].map(([r, all]) => html`<g key=${r}><title>${all.slice(0, 20).map(rangeText).join("\n")}</title>
      <path class=${r <= current ? "pin late" : "pin"} d=${`M${x(r)} ${y + 2 * scale}l${6 * scale} ${11 * scale}h${-12 * scale}z`} />
      <text class="mark" x=${x(r)} y=${y + 28 * scale} text-anchor=${r > high ? "end" : "middle"}>${textAt(r, all)}</text></g>`)}</svg></div>`;
}

// Own opens the watch of this page, and then shows its events.
function Own() {
  const app = useApp(), { member, choose, perform } = app;
  const { watch, note } = useWatch();
  const [{ prefix, from }, setInput] = useState({ prefix: "", from: "" });
  const { parts, isLoading } = useReadable(rangeOf(prefix));
  if (watch) return html`<${Events} watch=${watch} />`;
  const range = parts[0] ?? rangeOf(prefix), line = watchLine(app, range, from);
  const change = (input) => {
    setInput({ prefix, from, ...input });
    forgetNote();
  };
  const open = () => {
    choose(member.number); // the view lists the watchers of this member, even if another one becomes the leader
    const run = async () => `watching from revision ${await openWatch(member, { prefix, range }, from)}`;
    return perform({ line, same: true, run });
  };
  return html`<div class="block"><h2>Watch keys</h2><form class="sentence">
    <label>Keys that begin with <input value=${prefix} placeholder="all"
      onInput=${(e) => change({ prefix: e.target.value })} /></label>
    <label>from revision <input type="number" min="1" value=${from} placeholder=${revisionOf(member) + 1}
      onInput=${(e) => change({ from: e.target.value })} /></label>
    <${Action} class="main" submits disabled=${isLoading} act=${open} question=${[line]}>Watch</${Action}>
    ${parts.length > 0 && html`<span class="muted">This user may read only ${list(parts.map(rangeText))}${
      parts.length > 1 ? ". The page watches the first of these." : "."}</span>`}
    ${note ? html`<span class="failure" role="alert">${note.text} ${note.from > 0 && html`<button type="button"
        onClick=${() => change({ prefix: note.prefix, from: String(note.from) })}>From ${count(note.from)}</button>`}
      </span>` : compactedOf(member) > 0 && html`
      <span class="muted">The history starts at revision ${count(compactedOf(member))}.</span>`}</form></div>`;
}

// Events shows the events of the watch. It can be stalled: the page then stops reading, like a client that hangs.
function Events({ watch }) {
  const { settings, ctl, perform } = useApp();
  const toggle = async () => {
    const stalled = !watch.stalled;
    await stall(watch.name, stalled);
    markStalled(stalled);
  };
  const names = keyNames(watch.events.map((e) => e.key), 60);
  return html`<div class="block"><h2>This page watches ${rangeText(watch.range)} on ${watch.member.name}</h2>
    <p class="actions"><span role="status">${plural(watch.count, "event")}</span>
      ${settings.control && html`<${Action} act=${toggle}>${watch.stalled ? "Resume" : "Stall"}</${Action}>`}
      ${watch.stalled && html`<${Action} act=${() => perform(fallBehind(ctl, watch))}>Fill the buffers</${Action}>`}
      <${Action} act=${closeWatch}>Close</${Action}></p>
    ${watch.stalled ? html`<p class="muted">This page has stopped reading. The watcher falls behind once the buffers of the connection are full.</p>` : !watch.count && html`<p class="muted">Events appear here, also those that arrive while you use other views.</p>`}
    ${watch.count > 0 && html`<div class="scroll events" tabindex="0"><table aria-label="Events"><tbody>
      ${watch.events.map((e, i) => html`<tr><td class="number">${count(e.revision)}</td>
        <td class=${e.deleted ? "deleted" : "put"}>${e.deleted ? "✕ delete" : "● put"}</td><th>${names[i]}</th>
        <td>${e.deleted ? "" : show(e.value, 100)}</td></tr>`)}</tbody></table></div>`}
    <${Excerpt} shown=${watch.events.length} total=${watch.count} noun="event" which="the latest %" /></div>`;
}

function Leases() {
  const app = useApp(), { ctl, cluster, member, call, perform } = app;
  // Only the leader knows how much time is left. If it is not on this page, the selected member reports the full TTLs.
  const counting = member?.raft && Number(member.raft.leader || 0) && cluster.leader?.here ? cluster.leader : member;
  const { value, error, again } = usePoll((signal) => callMember(counting?.number ?? 0, "inspect/leases", { limit: "200" }, { signal }), [counting?.number]);
  const [ttl, setTTL] = useState("60");
  const [key, setKey] = useState("");
  const leases = value?.leases || [];
  const act = async (entry) => { await perform({ same: true, ...entry }); again(); };
  const grant = async () => {
    let lease;
    await act({ line: `${ctl} lease grant ${ttl}`, run: async () => {
      lease = (await call("lease/grant", { TTL: ttl })).ID;
      return `lease ${hex(lease)}`;
    } });
    if (!lease || !key) return;
    const pair = { key: encodeText(key), value: encodeText("for a while") };
    await act({
      line: putLine(app, decode(pair.key), decode(pair.value), { lease: hex(lease) }),
      run: async () => `revision ${(await call("kv/put", { ...pair, lease })).header.revision}`,
    });
  };
  const renew = (ID) => act({
    line: `${ctl} lease keep-alive --once ${hex(ID)}`,
    run: async () => `${(await call("lease/keepalive", { ID })).result?.TTL || 0} s remaining`,
  });
  const revoke = (ID) => act({
    line: `${ctl} lease revoke ${hex(ID)}`,
    run: () => call("lease/revoke", { ID }).then(() => "revoked, and its keys deleted"),
  });
  const other = cluster.members.find((m) => m !== cluster.leader && m.raft?.role === "follower");
  const leads = value?.leader === counting?.id;
  return html`<div class="block"><h2>Leases <span class="muted">${value ? `${plural(value.total || 0, "lease")}. ${value.leader_name ? `The leader, ${value.leader_name}, determines when leases expire.` : `${member.name} has no leader, so it does not know which leases expire.`}` : ""}</span></h2>
    <${Failure} error=${error} what="the leases" />
    ${value?.leader_name && !leads && leases.length > 0 && html`<p class="muted">${member.name} is not the leader. These are the TTLs with which the leases would start if it became the leader.</p>`}
    <form class="sentence"><label>TTL in seconds <input type="number" min="1" required value=${ttl}
        onInput=${(e) => setTTL(e.target.value)} /></label>
      <label>with the key <input value=${key} placeholder="none" onInput=${(e) => setKey(e.target.value)} /></label>
      <${Action} class="main" submits act=${grant} question=${[ttl, key]}>Grant</${Action}>
      <${Action} disabled=${!other || !cluster.leader}
        act=${() => act(moveTo(ctl, cluster.leader, other))}>Change the leader</${Action}></form>
    ${leases.length > 0 && html`<${Table}><thead><tr><th>lease</th><td></td><th class="number">remaining</th><th>keys</th><td></td></tr></thead>
      <tbody>${leases.map((l) => html`<tr key=${l.id}><th>${hex(l.id)}</th>
        <td class="bars"><${Bar} label="" whole=${Number(l.granted) * 1000} parts=${[{ value: Number(l.remaining || 0), kind: "used" }]} /></td>
        <td class="number">${span(Number(l.remaining || 0))} of ${span(Number(l.granted) * 1000)}</td>
        <td>${keyNames((l.keys || []).map(decode), 40).join(", ")}${Number(l.key_count) > (l.keys || []).length
          ? ` and ${count(Number(l.key_count) - (l.keys || []).length)} more` : ""}</td>
        <td><span class="actions"><${Action} act=${() => renew(l.id)}>Renew</${Action}>
          <${Action} act=${() => revoke(l.id)}>Revoke</${Action}></span></td></tr>`)}</tbody></${Table}>
      <${Excerpt} shown=${leases.length} total=${value.total} noun="lease" which="the % that expire first" />`}
  </div>`;
}
