// The database files of the members as bars, next to their quota.
import { html } from "../ui.js";
import { size } from "../format.js";
import { FileBar, Legend } from "./account.js";

const quotaAt = 80; // the place of the quota, in percent of the width

export function Files({ frame: { files, alarm } }) {
  const [{ quota }] = files, share = (bytes) => `${quotaAt * bytes / quota}%`;
  return html`<div class="files">
    <p class=${alarm ? "alarm-state raised" : "alarm-state"}>${alarm ? "▲ alarm: no space" : "no alarm"}</p>
    <p class="quota" style=${{ marginRight: `${100 - quotaAt}%` }}>quota: ${size(quota)}</p>
    ${files.map((f) => html`<p key=${`name-${f.member}`} class="owner"><b>${f.member}</b> file: ${size(f.size)}</p>
      <div key=${f.member} class="room"><${FileBar} parts=${f.parts} width=${share(f.size)} />
        <i style=${{ left: `${quotaAt}%` }}></i></div>`)}
    <${Legend} />
  </div>`;
}
