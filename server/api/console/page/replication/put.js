// A form that puts a key through a member.
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { put } from "./actions.js";

export function Put({ member }) {
  const app = useApp();
  const [key, setKey] = useState("greeting");
  const [value, setValue] = useState("hello");
  return html`<form class="actions">
    <input aria-label="Key" required value=${key} onInput=${(e) => setKey(e.target.value)} />
    <input aria-label="Value" value=${value} onInput=${(e) => setValue(e.target.value)} />
    <${Action} class="main" submits act=${() => app.perform(put(app, member, key, value))}
      question=${[key, value]}>Put</${Action}></form>`;
}
