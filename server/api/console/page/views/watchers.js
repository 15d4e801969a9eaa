// The watchers of a member, with their lag, and the leases, with their remaining TTLs.
import { html, useLayoutEffect, useRef, useState } from "../ui.js";
import { useApp } from "../app.js";
import { call as callMember, stall } from "../api.js";
import { usePoll } from "../poll.js";
import { decode, encodeText, prefixEnd, show, zero } from "../bytes.js";
import { count, hex, plural, span } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { putLine, word } from "../shell.js";
import { Stale } from "../age.js";
import { closeWatch, markStalled, openWatch, useWatch } from "../watching.js";
import { Bar, Failure, Table, moveTo } from "../parts.js";

export function Watchers() {
  const { member } = useApp();
  return html`<section class="view" aria-label="Watchers and leases"><${Stale} /><${Own} /><${List} key=${`watchers ${member?.number}`} /><${Leases} key=${`leases ${member?.number}`} /></section>`;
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
      ${Number(value.total) > watchers.length && html`<p class="muted">These are the ${count(watchers.length)} watchers that lag most, out of ${count(value.total)}.</p>`}`}
  </div>`;
}

const gateway = "bufconn"; // the address that older members report for all clients over HTTP

function rangeText(w) {
  const key = decode(w.key), name = show(key, 60);
  if (!w.range_end) return name;
  if (w.range_end === zero) return key.length === 1 && key[0] === 0 ? "all keys" : `${name} and above`;
  if (w.range_end === prefixEnd(key)) return name + "…";
  return `${name} to ${show(decode(w.range_end), 60)}`;
}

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

const fillMegabytes = 12;

// Own opens the watch of this page and shows its events. The watch can be stalled: the page then stops reading, like a client that hangs.
function Own() {
  const { settings, ctl, member, choose, call, perform } = useApp();
  const { watch, note } = useWatch();
  const [prefix, setPrefix] = useState("");
  const [from, setFrom] = useState("");
  const line = `${ctl} watch ${prefix ? word(prefix) : "''"} --prefix${from ? ` --rev=${from}` : ""}`;
  const open = (e) => {
    e.preventDefault();
    choose(member.number); // the view lists the watchers of this member, even if another one becomes the leader
    perform({ line, same: true, run: async () => `watching from revision ${await openWatch(member, prefix, from)}` });
  };
  if (!watch) {
    return html`<div class="block"><h2>Watch keys</h2><form class="sentence" onSubmit=${open}>
      <label>Keys that begin with <input value=${prefix} placeholder="all" onInput=${(e) => setPrefix(e.target.value)} /></label>
      <label>from revision <input type="number" min="1" value=${from} placeholder=${revisionOf(member) + 1} onInput=${(e) => setFrom(e.target.value)} /></label>
      <button class="main">Watch</button>
      ${note ? html`<span class="failure" role="alert">${note.text} ${note.from ? html`<button type="button" onClick=${() => setFrom(String(note.from))}>From ${count(note.from)}</button>` : ""}</span>`
        : compactedOf(member) > 0 && html`<span class="muted">The history starts at revision ${count(compactedOf(member))}.</span>`}</form></div>`;
  }
  const hold = async (stalled) => {
    await stall(watch.name, stalled);
    markStalled(stalled);
  };
  // This is more than the buffers of the connection hold, so that a stalled watcher falls behind.
  const write = () => perform({ line: `for i in $(seq ${fillMegabytes}); do head -c 1000000 /dev/zero | tr '\\0' x | ${ctl} put ${word(watch.prefix + "fill")}; done`, same: true, run: async () => {
    const value = encodeText("x".repeat(1000000));
    for (let i = 0; i < fillMegabytes; i++) await call("kv/put", { key: encodeText(watch.prefix + "fill"), value }, { timeout: 30000 });
    return `${fillMegabytes} MB`;
  } });
  return html`<div class="block"><h2>This page watches ${watch.prefix ? `${watch.prefix}…` : "all keys"} on ${watch.member.name}</h2>
    <p class="actions"><span role="status">${plural(watch.count, "event")}</span>
      ${settings.control && html`<button onClick=${() => hold(!watch.stalled)}>${watch.stalled ? "Resume" : "Stall"}</button>`}${watch.stalled && html`<button onClick=${write}>Write ${fillMegabytes} MB</button>`}<button onClick=${closeWatch}>Close</button></p>
    ${watch.stalled ? html`<p class="muted">This page has stopped reading. The watcher falls behind once the buffers of the connection are full.</p>` : !watch.count && html`<p class="muted">Events appear here, also those that arrive while you use other views.</p>`}
    ${watch.count > 0 && html`<div class="scroll events" tabindex="0"><table aria-label="Events"><tbody>${watch.events.map((e) => html`<tr><td class="number">${count(e.revision)}</td>
      <td class=${e.deleted ? "deleted" : "put"}>${e.deleted ? "✕ delete" : "● put"}</td><th>${show(e.key, 60)}</th><td>${e.deleted ? "" : show(e.value, 100)}</td></tr>`)}</tbody></table></div>`}
    ${watch.count > watch.events.length && html`<p class="muted">These are the latest ${watch.events.length} events.</p>`}</div>`;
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
  const grant = (e) => {
    e.preventDefault();
    act({ line: `${ctl} lease grant ${ttl}`, run: async () => {
      const { ID } = await call("lease/grant", { TTL: ttl });
      if (key) act({ line: putLine(app, new TextEncoder().encode(key), new TextEncoder().encode("for a while"), hex(ID)), run: async () => {
        const { header } = await call("kv/put", { key: encodeText(key), value: encodeText("for a while"), lease: ID });
        return `revision ${header.revision}`;
      } });
      return `lease ${hex(ID)}`;
    } });
  };
  const other = cluster.members.find((m) => m !== cluster.leader && m.raft?.role === "follower");
  const leads = value?.leader === counting?.id;
  return html`<div class="block"><h2>Leases <span class="muted">${value ? `${plural(value.total || 0, "lease")}. ${value.leader_name ? `The leader, ${value.leader_name}, determines when leases expire.` : `${member.name} has no leader, so it does not know which leases expire.`}` : ""}</span></h2>
    <${Failure} error=${error} what="the leases" />
    ${value?.leader_name && !leads && leases.length > 0 && html`<p class="muted">${member.name} is not the leader. These are the TTLs with which the leases would start if it became the leader.</p>`}
    <form class="sentence" onSubmit=${grant}><label>TTL in seconds <input type="number" min="1" required value=${ttl} onInput=${(e) => setTTL(e.target.value)} /></label>
      <label>with the key <input value=${key} placeholder="none" onInput=${(e) => setKey(e.target.value)} /></label><button class="main">Grant</button>
      <button type="button" disabled=${!other || !cluster.leader} onClick=${() => act(moveTo(ctl, cluster.leader, other))}>Change the leader</button></form>
    ${leases.length > 0 && html`<${Table}><thead><tr><th>lease</th><td></td><th class="number">remaining</th><th>keys</th><td></td></tr></thead>
      <tbody>${leases.map((l) => html`<tr key=${l.id}><th>${hex(l.id)}</th>
        <td class="bars"><${Bar} label="" whole=${Number(l.granted) * 1000} parts=${[{ value: Number(l.remaining || 0), kind: "used" }]} /></td>
        <td class="number">${span(Number(l.remaining || 0))} of ${span(Number(l.granted) * 1000)}</td>
        <td>${(l.keys || []).map((k) => show(decode(k), 40)).join(", ")}${Number(l.key_count) > (l.keys || []).length ? ` and ${count(Number(l.key_count) - (l.keys || []).length)} more` : ""}</td>
        <td><span class="actions"><button onClick=${() => act({ line: `${ctl} lease keep-alive --once ${hex(l.id)}`, run: async () => `${(await call("lease/keepalive", { ID: l.id })).result?.TTL || 0} s remaining` })}>Renew</button>
          <button onClick=${() => act({ line: `${ctl} lease revoke ${hex(l.id)}`, run: async () => { await call("lease/revoke", { ID: l.id }); return "revoked, and its keys deleted"; } })}>Revoke</button></span></td></tr>`)}</tbody></${Table}>
      ${Number(value.total) > leases.length && html`<p class="muted">These are the ${count(leases.length)} leases that expire first, out of ${count(value.total)}.</p>`}`}
  </div>`;
}
