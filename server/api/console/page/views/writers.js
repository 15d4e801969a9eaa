// The clients and users that write, with their rates.
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { decode, show } from "../bytes.js";
import { Excerpt } from "../excerpt.js";
import { count, list, size } from "../format.js";
import { Failure, Line, Table } from "../parts.js";

const most = 20;
const rate = (n) => n >= 10 ? count(Math.round(n)) : n ? n.toFixed(1) : "0";

export function Writers() {
  const { call, ctl } = useApp();
  const { value, error } = usePoll((signal) => call("inspect/writers", { limit: String(most + 1) },
    { signal, timeout: 8000 }), [], 2000);
  const writers = value?.writers?.slice(0, most) ?? [], users = writers.some((w) => w.user);
  return html`<div class="block"><h2>Who writes <span class="muted">in the last hour, through all members</span></h2>
    <${Failure} error=${error} what="the clients that write" />
    ${value && !writers.length && html`<p>No client has written since the members were started.</p>`}
    ${writers.length > 0 && html`<${Table}><thead><tr><th>keys</th><th>client</th>${users && html`<th>user</th>`}<th class="number">writes/s</th><th class="number">bytes/s</th><th class="number">last hour</th></tr></thead>
      <tbody>${writers.map((w) => html`<tr><th>${w.prefix ? show(decode(w.prefix), 60) : html`<span class="muted">others</span>`}</th><td class="address">${w.client}<br /><small>through ${w.member}</small></td>${users && html`<td>${w.user}</td>`}
        <td class="number">${rate(w.writes_per_second)}</td><td class="number">${size(w.bytes_per_second)}</td><td class="number">${size(w.bytes)}</td></tr>`)}</tbody></${Table}>`}
    <${Excerpt} shown=${most} hasMore=${value?.writers?.length > most} noun="writer"
      which="the % with the most bytes" />
    ${value?.missing?.length > 0 && html`<p class="muted">The clients of ${list(value.missing)} are missing, because there was no answer.</p>`}
    <${Line}>${ctl} inspect writers</${Line}></div>`;
}
