// The space that keys take, by prefix.
import { html, useState } from "../ui.js";
import { useAnswer } from "../answer.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { stream } from "../api.js";
import { decode, encode, prefixEnd, show, zero } from "../bytes.js";
import { count, percent, plural, size } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { shorten } from "../names.js";
import { keyLine } from "../shell.js";
import { ago } from "../age.js";
import { Bar, Failure, Line } from "../parts.js";

// breakable allows line breaks after each "/".
const breakable = (text) => text.split(/(?<=\/)/).map((part) => html`${part}<wbr />`);

export function Usage() {
  const app = useApp(), { ctl, member } = app;
  const [below, setBelow] = useState([]); // the prefixes that the user has opened, from the outermost, as bytes
  const prefix = below.at(-1);
  const range = prefix ? { key: encode(prefix), range_end: prefixEnd(prefix) } : { key: zero, range_end: zero };
  const question = [member?.number, range, compactedOf(member)];
  const [partial, setPartial] = useAnswer(question);
  const { value, error } = usePoll(async (signal) => {
    let newest;
    await stream(member.number, "inspect/usage", { ...range, depth: 1, limit: "30" }, (m) => {
      newest = m;
      setPartial(m);
    }, { signal });
    return { ...newest, time: Date.now() };
  }, question, revisionOf(member) ? 3000 : 10000, 20);
  const usage = value || partial;
  const total = usage?.total || {}, bytes = (u) => Number(u.live_bytes || 0) + Number(u.history_bytes || 0);
  const groups = usage?.groups || [], most = Math.max(1, ...groups.map(bytes));
  const name = prefix ? show(prefix) : "", texts = groups.map((g) => show(decode(g.prefix)));
  const labels = shorten(texts.map((text) => (text.startsWith(name) && text.slice(name.length)) || text), 80);
  return html`<div class="block"><h2>Space by prefix <span class="muted">${value ? `read ${ago(value.time)}` : ""}</span></h2>
    ${prefix && html`<nav class="actions" aria-label="Prefixes">${[null, ...below].map((p, i) => html`<button class="quiet" aria-current=${i === below.length ? "location" : null} onClick=${() => setBelow(below.slice(0, i))}>${p ? show(p, 60) : "all keys"}</button>`)}</nav>`}
    <${Failure} error=${error} what="the space by prefix" />
    ${usage && !usage.done && html`<p class="muted" role="status">Reading the history: ${percent(Number(usage.read_bytes || 0), Number(usage.all_bytes || 0))}…</p>`}
    ${usage && html`<p>${plural(total.keys || 0, "key")}: <strong>${size(total.live_bytes)}</strong> live, <strong>${size(total.history_bytes)}</strong> of history, which a compaction can delete.</p>
    <div class="scroll" tabindex="0"><table><thead><tr><th>prefix</th><td></td><th class="number">keys</th><th class="number">live</th><th class="number">history</th><th class="number">writes</th></tr></thead>
    <tbody>${groups.map((g, i) => {
      const at = decode(g.prefix), opens = at.at(-1) === 0x2f && texts[i] !== name, text = labels[i];
      return html`<tr key=${g.prefix}><th title=${show(at, 400)}>${opens ? html`<button class="quiet" onClick=${() => setBelow([...below, at])}>${breakable(text)}</button>` : breakable(text)}${g.label ? html`<br /><small>${g.label}</small>` : ""}</th>
        <td class="bars"><${Bar} whole=${most} label="" parts=${[{ value: Number(g.live_bytes || 0), kind: "live" }, { value: Number(g.history_bytes || 0), kind: "history" }]} /></td>
        <td class="number">${count(g.keys)}</td><td class="number">${size(g.live_bytes)}</td><td class="number">${size(g.history_bytes)}</td><td class="number">${count(g.writes)}</td></tr>`;
    })}
    ${bytes(usage.rest || {}) > 0 && html`<tr><th class="muted">smaller prefixes</th><td></td><td class="number">${count(usage.rest.keys)}</td><td class="number">${size(usage.rest.live_bytes)}</td><td class="number">${size(usage.rest.history_bytes)}</td><td class="number">${count(usage.rest.writes)}</td></tr>`}
    </tbody></table></div>`}
    <${Line}>${prefix ? keyLine(app, "inspect usage", prefix, "", "inspect/usage", range)
      : `${ctl} inspect usage`}</${Line}></div>`;
}
