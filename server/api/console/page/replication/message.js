// The panel of a message under way. While the cluster is stopped, the message can be lost or delayed.
import { html } from "../ui.js";
import { client } from "./clients.js";
import { longMessage } from "./words.js";

const delay = 200; // ms

// MessagePanel shows a message. cluster has functions with which the user can lose or delay the message before it arrives. It is null if
// there is no cluster.
export function MessagePanel({ message: m, state, cluster, arrived, close }) {
  const name = (number) => number === client ? "Client" : state.members.get(number)?.name;
  const isBetweenMembers = m.from !== client && m.to !== client;
  return html`<section class="follow" aria-label="Message">
    <h2>${name(m.from)} to ${name(m.to)} ${isBetweenMembers && html`<span class="muted">term ${m.term}</span>`}<button class="quiet close" aria-label="Close" onClick=${close}>✕</button></h2>
    <p>“${longMessage(m)}”</p>
    ${cluster && isBetweenMembers && arrived && html`<p class="muted">It has arrived in the meantime. To lose or delay a message, first stop the time, and then put a key.</p>`}
    ${cluster && isBetweenMembers && !arrived && html`<p>It arrives in ${Math.max(0, Math.round(m.due - state.time))} ms.</p>
      <p class="actions"><button onClick=${() => { cluster.drop(m.message); close(); }}>Lose this message</button>
      <button onClick=${() => cluster.delay(m.message, delay)}>Delay this message by ${delay} ms</button></p>`}</section>`;
}
