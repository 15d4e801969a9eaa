// The buckets of a database file.
import { html } from "../ui.js";
import { count, percent } from "../format.js";

export function Buckets({ file }) {
  const buckets = (file.buckets || []).filter((b) => Number(b.keys || 0)).sort((a, b) => Number(b.allocated_bytes || 0) - Number(a.allocated_bytes || 0));
  return html`<div class="block"><h2>Buckets <span class="muted">that are not empty</span></h2><div class="scroll" tabindex="0"><table>
    <thead><tr><th>bucket</th><th class="number">keys</th><th class="number">pages</th><th class="number">fill</th></tr></thead>
    <tbody>${buckets.map((b) => html`<tr><th>${b.name} <small>${b.holds}</small></th>
      <td class="number">${count(b.keys)}</td>
      <td class="number">${count(Number(b.branch || 0) + Number(b.leaf || 0) + Number(b.overflow || 0))}</td><td class="number">${percent(Number(b.used_bytes || 0), Number(b.allocated_bytes || 0))}</td></tr>`)}</tbody></table></div></div>`;
}
