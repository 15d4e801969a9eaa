// The files of a member's log, and what a restart would do with them.
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { useMoment } from "../moment.js";
import { usePoll } from "../poll.js";
import { count, plural, size } from "../format.js";
import { Failure } from "../parts.js";

export function Files() {
  const { member, call } = useApp();
  const { value, error } = usePoll((signal) => call("inspect/log", { limit: "1" }, { signal, timeout: 30000 }), [member?.number], 2000);
  const log = useMoment(value);
  if (!log) return html`<${Failure} error=${error} what="the log" />`;
  const again = Number(log.applied || 0) - Number(log.durable || 0);
  return html`<div>
    <p>The log of ${member.name} contains the entries ${count(log.first_index)} to ${count(log.last_index)}. ${again > 0
      ? `If ${member.name} were killed now, its next start would apply ${plural(again, "entry", "entries")} again, from index ${count(Number(log.durable || 0) + 1)}.`
      : "The database file contains everything that was applied, so a start would not apply any entry again."}</p>
    <table><thead><tr><th>file</th><th class="number">from</th><th class="number">size</th></tr></thead>
    <tbody>${(log.files || []).map((f) => html`<tr><th title=${f.name}>${f.kind}</th><td class="number">${count(f.index)}</td><td class="number">${size(f.bytes)}</td></tr>`)}</tbody></table>
    <p class="muted">The log contains only recent entries, so it is not a backup. All keys are in the database file.</p></div>`;
}
