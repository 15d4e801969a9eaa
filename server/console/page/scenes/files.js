// The database files of the members as bars, next to their quota.
import { html } from "../ui.js";
import { size } from "../format.js";

const quotaAt = 80; // the place of the quota, in percent of the width

export function Files({ frame: { files, alarm } }) {
  const [{ quota }] = files, share = (bytes) => `${quotaAt * bytes / quota}%`;
  return html`<div class="files">
    <p class=${alarm ? "alarm-state raised" : "alarm-state"}>${alarm ? "▲ alarm: no space" : "no alarm"}</p>
    <p class="quota" style=${{ marginRight: `${100 - quotaAt}%` }}>quota: ${size(quota)}</p>
    ${files.map((f) => html`<p key=${`name-${f.member}`} class="owner"><b>${f.member}</b> file: ${size(f.size)}</p>
      <div key=${f.member} class="room"><span class="file bar" style=${{ width: share(f.size) }}>
        <span class="used" style=${{ width: `${100 * f.inUse / f.size}%` }}></span><span class="free"></span></span>
        <i style=${{ left: `${quotaAt}%` }}></i></div>`)}
    <p class="meaning"><span class="bar"><span class="used"></span></span> values, old and current <span class="bar"><span class="free"></span></span> free space in the file</p>
  </div>`;
}
