// The log of actions in the console, as equivalent command lines.
import { html, useState } from "./ui.js";
import { useApp } from "./app.js";
import { Excerpt } from "./excerpt.js";

const marks = { running: "…", done: "✓", failed: "✕" };

export function Commands({ log }) {
  const { settings, cluster } = useApp();
  const [open, setOpen] = useState(false);
  const newest = log.at(-1);
  const endpoints = `export ETCDCTL_ENDPOINTS=${cluster.members.filter((m) => m.url).map((m) => m.url.replace("http://", "")).join(",")}`;
  const shown = open ? [{ id: 0, line: endpoints, state: "", text: "once, in each terminal" }, ...log] : newest ? [newest] : [];
  return html`<footer aria-label="Commands">
    <ol aria-live="polite">${shown.map((e) => html`<${Entry} key=${e.id} entry=${e} ctl=${settings.program} />`)}
      ${open && newest?.id > log.length && html`<li>
        <${Excerpt} shown=${log.length} total=${newest.id} noun="command" which="the latest %" /></li>`}
      ${!newest && !open && html`<li class="muted">For every click, the equivalent command appears here.</li>`}</ol>
    <button class="quiet" aria-expanded=${open} onClick=${() => setOpen(!open)}>${open ? "Less" : `All ${log.length || ""}`}</button>
  </footer>`;
}

function Entry({ entry, ctl }) {
  const etcdctl = entry.same && entry.line.replaceAll(ctl + " ", "etcdctl ");
  return html`<li class=${entry.state}>
    <code class=${entry.line.startsWith("upkeep>") ? "typed" : ""}>${entry.line}</code>
    <span class="result"><span aria-hidden="true">${marks[entry.state]}</span> ${entry.text}</span>
    <span class="copies"><${Copy} text=${entry.line.replace("upkeep> ", "")}>Copy</${Copy}>${etcdctl && html`<${Copy} text=${etcdctl} title="Copy the command for etcdctl">etcdctl</${Copy}>`}</span>
  </li>`;
}

function Copy({ text, title, children }) {
  const [result, setResult] = useState("");
  const click = async () => {
    setResult(await copy(text) ? "Copied" : "Not allowed");
    setTimeout(() => setResult(""), 1500);
  };
  return html`<button class="quiet" title=${title || "Copy"} onClick=${click}>${result || children}</button>`;
}

/** @type {(text: string) => Promise<boolean>} puts text on the clipboard, and reports whether the browser allowed it */
async function copy(text) {
  if (await navigator.clipboard?.writeText(text).then(() => true, () => false)) return true;
  // navigator.clipboard needs a permission, and TLS or localhost. The older command copies the selection.
  const focused = document.activeElement;
  const field = Object.assign(document.createElement("textarea"), { value: text });
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  focused?.focus();
  return isCopied;
}
