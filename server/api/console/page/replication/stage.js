// The picture of a recording with its controls. The console shows it for a running cluster, and a saved page for a recording in a file.
import { html, useEffect, useState } from "../ui.js";
import { caption } from "./caption.js";
import { Events } from "./events.js";
import { Follow } from "./follow.js";
import { headline } from "./headline.js";
import { Legend } from "./legend.js";
import { MessagePanel } from "./message.js";
import { Picture } from "./picture.js";
import { Player, usePlayer } from "./player.js";

const still = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

// Stage plays a recording. cluster controls the recorded cluster: { hold, release, step, drop, delay }, or is null. source is the content
// of source.json. If there is no cluster, the recording starts at the moment `from`. buttons stand next to the time. actions returns the
// elements below the picture for the state that the picture shows. shows is called with each state that the picture shows.
export function Stage({ recording, cluster = null, from, source, scale = 1, member, chooseMember = () => {}, buttons, more, actions, shows }) {
  const player = usePlayer(recording, cluster, still(), from);
  const [selected, select] = useState(null);
  const [message, chooseMessage] = useState(0);
  const [end, pan] = useState(0);
  const state = recording.at(player.time), chosen = state.messages.get(message);
  useEffect(() => shows?.(state));
  const pick = (number) => {
    if (!player.paused) player.pause();
    chooseMessage(number === message ? 0 : number);
  };
  return html`
    <p class="headline">${headline(state)}</p>
    <${Picture} ...${{ state, recording, scale, selected, select, member, chooseMember, end, pan }} still=${still()} message=${message} chooseMessage=${pick} />
    <p class="caption" role="status">${caption(state, recording) || recording.story.findLast((s) => s.at <= state.time)?.text}</p>
    <${Player} player=${player} recording=${recording} live=${cluster !== null}>${buttons?.(player.time)}</${Player}>
    ${actions?.(state)}
    <div class="told">
      <div>
        ${chosen && html`<${MessagePanel} message=${chosen} state=${state} cluster=${cluster} arrived=${recording.hasArrived(chosen)} close=${() => chooseMessage(0)} />`}
        ${selected ? html`<${Follow} ...${{ state, recording, source, selected }} seek=${player.seek} close=${() => select(null)}>${more?.(selected, state)}</${Follow}>`
          : html`<${Events} recording=${recording} time=${player.time} seek=${player.seek} />`}</div>
      <${Legend} state=${state} />
    </div>`;
}
