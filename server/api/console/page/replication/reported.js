// The picture of a cluster without a recording, based on the logs that the members report.
import { html, useState } from "../ui.js";
import { useApp } from "../app.js";
import { Failure } from "../parts.js";
import { Follow } from "./follow.js";
import { headline } from "./headline.js";
import { Legend } from "./legend.js";
import { useReported } from "./live.js";
import { Picture } from "./picture.js";

export function Reported({ member, chooseMember, more, actions }) {
  const { scale } = useApp();
  const [selected, select] = useState(null);
  const [end, pan] = useState(0);
  const { state, error } = useReported(end);
  return html`
    <p class="headline">${headline(state)}</p>
    <${Failure} error=${error} what="the logs" />
    <${Picture} ...${{ state, scale, selected, select, member, chooseMember, end, pan }} recording=${null} />
    <p class="muted">The members report their logs once per second. Messages are visible with <code>upkeep local --virtual</code> only.</p>
    ${actions(state)}
    <div class=${selected ? "told" : ""}>
      ${selected && html`<${Follow} ...${{ state, selected }} recording=${null} close=${() => select(null)}>${more(selected, state)}</${Follow}>`}
      <${Legend} state=${state} messages=${false} />
    </div>`;
}
