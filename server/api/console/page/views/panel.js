// The panel beside the grid. It shows the selected change or revision, and the possible actions.
import { html, useEffect, useState } from "../ui.js";
import { Action } from "../action.js";
import { useAnswer } from "../answer.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { decode, encode, encodeText, show } from "../bytes.js";
import { Excerpt } from "../excerpt.js";
import { count, plural, seconds, size } from "../format.js";
import { ends, keyNames } from "../names.js";
import { keyLine, putLine, readLine, restoreLine } from "../shell.js";
import { Line } from "../parts.js";

export function Panel(props) {
  const { change, line, reading } = props;
  return html`<div class="panel">
    ${line > 0 && html`<${Compact} ...${props} />`}
    ${reading > 0 && html`<${Read} ...${props} />`}
    ${change && html`<${Selected} ...${props} />`}
    <${Put} ...${props} />
  </div>`;
}

function Compact({ line, floor, going, compactAt }) {
  const { ctl, call, perform } = useApp();
  const text = `${ctl} compact ${line}`;
  // A compaction concerns all keys, and the grid has only some. So the member counts.
  const request = { compact_revision: String(line), key_limit: "1", change_limit: "1", value_limit: "-1" };
  const { value, error } = usePoll((signal) => call("inspect/history", request, { signal, timeout: 60000 }),
    [line, floor], 60000);
  const isCounted = Boolean(value || error), removed = error ? undefined : value?.removed_changes;
  const run = async () => {
    if (await perform({ line: text, same: true, run: async () => {
      await call("kv/compaction", { revision: String(line) });
      return `reads below revision ${line} now fail`;
    } })) compactAt(0);
  };
  return html`<section><h2>Compact at ${count(line)}</h2>
    <p>${isCounted ? html`<${Loss} removed=${removed} inGrid=${going.length} />`
      : "Counting the changes that will go…"}
      ${" "}Values that are current at revision ${count(line)} are kept. Reads and watches below it will fail.</p>
    <${Line}>${text}</${Line}>
    <p class="actions">
      <${Action} class="main danger" disabled=${!isCounted} act=${run} question=${[line]}>Compact</${Action}>
      <button onClick=${() => compactAt(0)}>Cancel</button></p></section>`;
}

/**
 * Loss says how many changes a compaction deletes. removed is undefined if the member has not counted them, for example
 * because the user may not read all keys.
 * @param {{ removed?: string, inGrid: number }} props
 */
function Loss({ removed, inGrid }) {
  if (removed === undefined) {
    return html`This deletes <strong>an unknown number of changes</strong>, also of keys that are not in the grid.`;
  }
  const hidden = Number(removed) - inGrid;
  return html`This deletes <strong>${plural(removed, "change")}</strong>${
    hidden > 0 ? `, of which the grid shows ${inGrid ? count(inGrid) : "none"}` : ""}.`;
}

const mostRead = 20;

function Read({ reading, read, range, floor, hasOtherKeys }) {
  const app = useApp(), { call, perform } = app;
  const text = readLine(app, range, reading), isCompacted = reading < floor;
  const [answer, setAnswer] = useAnswer([text, isCompacted]);
  const run = () => perform({ line: text, same: true, run: async () => {
    setAnswer(undefined);
    try {
      const request = { ...range, revision: String(reading), limit: String(mostRead) };
      const { kvs = [], count: all = 0 } = await call("kv/range", request);
      setAnswer({ kvs, all, names: keyNames(kvs.map((kv) => decode(kv.key)), 60) });
      return plural(all, "key");
    } catch (err) {
      setAnswer({ failure: err.message });
      throw err;
    }
  } });
  const others = hasOtherKeys ? ", and any keys that the grid does not show" : "";
  return html`<section><h2>Read at ${count(reading)}</h2>
    <p>${isCompacted ? `This read fails, because the history before revision ${count(floor)} is compacted.`
      : `A read at this revision returns the values in bold${others}.`}</p>
    <${Line}>${text}</${Line}>
    <p class="actions"><${Action} class="main" act=${run} question=${[text]}>Read</${Action}>
      <button onClick=${() => read(0)}>Close</button></p>
    ${answer?.failure && html`<p class="failure">${answer.failure}</p>`}
    ${answer?.kvs && html`<dl class="answer">${answer.kvs.map((kv, i) => html`
      <div><dt>${answer.names[i]}</dt><dd>${show(decode(kv.value), 60)}</dd></div>`)}</dl>
      <${Excerpt} shown=${answer.kvs.length} total=${answer.all} noun="key" which="the first %" />`}</section>`;
}

const mostShown = 64 << 10;

function Selected({ change: c, select, floor }) {
  const app = useApp(), { ctl, call, perform } = app;
  const [whole, setWhole] = useAnswer([c.id]);
  const key = show(c.key), name = ends(key, 80);
  const readable = c.revision >= floor; // a value that survived a compaction can be read at the compacted revision
  const at = readable ? c.revision : floor;
  const fetched = async () => {
    const { kvs } = await call("kv/range", { key: encode(c.key), revision: String(at) }, { timeout: 30000 });
    if (!kvs?.length || Number(kvs[0].mod_revision) !== c.revision) throw new Error("this value no longer exists");
    return decode(kvs[0].value);
  };
  const restore = () => perform({
    line: c.bytes <= c.value.length ? putLine(app, c.key, c.value) : restoreLine(ctl, c.key, at, c.bytes), same: true, run: async () => {
      const value = c.bytes <= c.value.length ? c.value : await fetched();
      const { header } = await call("kv/put", { key: encode(c.key), value: encode(value) }, { timeout: 30000 });
      return `revision ${header.revision}`;
    },
  });
  const remove = () => perform({ line: keyLine(app, "del", c.key, "", "kv/deleterange", { key: encode(c.key) }), same: true, run: async () => {
    const { deleted, header } = await call("kv/deleterange", { key: encode(c.key) });
    return deleted ? `revision ${header.revision} is a tombstone` : "the key does not exist";
  } });
  const all = () => perform({ line: keyLine(app, "get", c.key, `--rev=${at}`, "kv/range", { key: encode(c.key), revision: String(at) }), same: true, run: async () => {
    const value = await fetched();
    setWhole(value);
    return size(value.length);
  } });
  const value = whole || c.value;
  return html`<section class="selected"><h2 title=${name}>${name} <button class="quiet close" aria-label="Close" onClick=${() => select(null)}>✕</button></h2>
    ${name !== key && html`<pre class="content key" tabindex="0" aria-label="Key">${key}</pre>`}
    <dl class="facts">
      <div><dt>revision</dt><dd>${count(c.revision)}</dd></div>
      ${c.writtenFrom > 0 && html`<div><dt>written</dt><dd>${seconds(c.writtenFrom, c.writtenTo)}</dd></div>`}
      ${c.deletion ? html`<div><dt>tombstone</dt><dd>ends the generation</dd></div>` : html`
        <div><dt>version</dt><dd>${count(c.version)}</dd></div>
        <div><dt>created at</dt><dd>${count(c.created)}</dd></div>
        ${c.lease && html`<div><dt>lease</dt><dd>${BigInt(c.lease).toString(16)}</dd></div>`}
        <div><dt>size</dt><dd>${size(c.bytes)}</dd></div>`}
      <div><dt>compaction</dt><dd>${c.removedBy ? `deletes this change at revision ${count(c.removedBy)} or later` : "keeps this change, because it is current"}</dd></div>
    </dl>
    ${!c.deletion && html`<pre class="content" tabindex="0" aria-label="Value">${
      c.bytes ? show(value, mostShown) : "(empty)"}</pre>`}
    ${!c.deletion && c.bytes > value.length && html`<p class="muted">
      The first ${size(value.length)} of ${size(c.bytes)}.${" "}
      <${Action} act=${all} question=${[c.id]}>Read all</${Action}></p>`}
    ${whole && whole.length > mostShown && html`<p class="muted">The first ${count(mostShown)} characters of ${size(whole.length)}.</p>`}
    <p class="actions">${!c.deletion && c.removedBy > 0 && html`
      <${Action} act=${restore} question=${[c.id]}>Restore this value</${Action}>`}
      <${Action} act=${remove} question=${[c.id]}>Delete key</${Action}></p></section>`;
}

function Put({ change, current, problem }) {
  const app = useApp(), { call, perform } = app;
  const [key, setKey] = useState("");
  const [value, setValue] = useState("");
  const selected = change && show(change.key);
  useEffect(() => {
    if (selected) setKey(selected);
  }, [change?.id]);
  // A binary key cannot be typed. If the user has not changed the text, use the selected key.
  const bytes = key && key === selected ? change.key : new TextEncoder().encode(key);
  const line = putLine(app, bytes, new TextEncoder().encode(value));
  const put = async () => {
    if (await perform({ line, same: true, run: async () => {
      const { header } = await call("kv/put", { key: encode(bytes), value: encodeText(value) });
      return `revision ${header.revision}`;
    } })) setValue((typed) => typed === value ? "" : typed);
  };
  return html`<form><h2>Put</h2>
    <label>Key <input name="key" required spellcheck="false" autocomplete="off" value=${key} onInput=${(e) => setKey(e.target.value)} /></label>
    <label>Value <textarea name="value" rows="2" spellcheck="false" value=${value} onInput=${(e) => setValue(e.target.value)}></textarea></label>
    ${key && html`<${Line}>${line}</${Line}>`}
    <p class="actions"><${Action} class="main" submits act=${put} question=${[key, value]}>Put</${Action}>
      <span class="muted">${problem ? "is refused until the alarm is disarmed"
        : current > 0 && `creates revision ${count(current + 1)}`}</span></p></form>`;
}
