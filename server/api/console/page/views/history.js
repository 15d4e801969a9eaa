// The history of keys, revision by revision.
import { html, useState, useMemo, useRef, useEffect, useLayoutEffect } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { encode, encodeText, rangeOf } from "../bytes.js";
import { count } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { extentText } from "../excerpt.js";
import { rangeText } from "../ranges.js";
import { useReadable } from "../readable.js";
import { putLine } from "../shell.js";
import { Stale } from "../age.js";
import { Failure } from "../parts.js";
import { Alarm, useProblem } from "./alarm.js";
import { ahead, columnsOf, parse, place, removedAt } from "./timeline.js";
import { Grid } from "./grid.js";
import { Panel } from "./panel.js";

const idle = 5000; // interval for a store with an unchanged revision: a compaction may still delete changes
const recent = 100; // the number of revisions that are shown first, if there are too many keys to show them all

export const History = () => html`<${MemberHistory} key=${useApp().member?.number} />`;

function MemberHistory() {
  const { member, call, scale, route, go } = useApp();
  const prefix = route.query.prefix || "";
  const from = route.query.from || ""; // the first key of a later page of keys, in base64
  const upto = Number(route.query.upto || 0); // the latest revision to show, or 0 for the current one
  const [selected, select] = useState(null); // the ID of the selected change
  const [reading, read] = useState(0); // the revision selected for a read, or 0
  const [compacting, compactAt] = useState(0); // the revision to which the compaction line was dragged, or 0

  const revision = revisionOf(member), compacted = compactedOf(member);
  const last = useRef({ at: 0 });
  const { parts, isLoading } = useReadable(rangeOf(prefix));
  const part = parts.find(({ key }) => key === route.query.part) ?? parts[0], range = part ?? rangeOf(prefix);
  const request = {
    ...range, ...(from ? { key: from } : {}), max_revision: String(upto), key_limit: "100", change_limit: "2000",
    value_limit: "128", with_earlier: true,
  };
  const { value, error, again } = usePoll(async (signal) => {
    const seen = `${revision} ${compacted}`;
    const isKnown = value && !error && last.current.seen === seen && performance.now() - last.current.at < idle;
    if (isLoading || isKnown) return undefined;
    let response = await call("inspect/history", request, { signal });
    const since = Number(response.revisions?.current) - recent + 1;
    if (response.more_keys && !from && !upto && since > 1) {
      const changed = await call("inspect/history", { ...request, min_revision: String(since) }, { signal, timeout: 60000 });
      if (changed.keys) response = { ...changed, since };
    }
    last.current = { seen, at: performance.now() };
    return response;
  }, [request, isLoading]);
  useEffect(again, [revision, compacted]);
  const watchers = usePoll((signal) => member?.raft ? call("inspect/watchers", { limit: "200" }, { signal }).catch(() => ({})) : {}, [], 2000);
  const problem = useProblem();

  const rows = useMemo(() => value ? parse(value) : [], [value]);
  const current = Number(value?.revisions?.current ?? revision);
  const floor = Math.max(0, Number(value?.revisions?.compacted ?? compacted));
  const box = useRef();
  const [width, setWidth] = useState(800);
  const fit = () => setWidth((box.current.querySelector(".grid") || box.current).clientWidth);
  useLayoutEffect(() => {
    const measure = new ResizeObserver(fit);
    measure.observe(box.current);
    return () => measure.disconnect();
  }, []);
  useLayoutEffect(fit, [rows.length]); // the scroll bar of a long grid takes some of the width
  const watching = watchers.value?.watchers || [];
  const names = Math.min(width * 0.36, (width < 600 ? 120 : 210) * scale);
  const { columns, older, axis } = useMemo(() => {
    const { columns, older } = columnsOf(rows, upto ? 0 : current);
    if (!upto && columns.length) columns.push({ revision: current + 1, next: true }, ...ahead(watching, current));
    return { columns, older, axis: place(columns, scale, width - names - 2) };
  }, [rows, current, upto, scale, width, names, JSON.stringify(ahead(watching, current))]);

  const change = useMemo(() => rows.flatMap((r) => r.changes).find((c) => c.id === selected), [rows, selected]);
  const line = compacting > floor ? compacting : 0;
  const going = line ? rows.flatMap((r) => r.changes).filter((c) => removedAt(c, line)) : [];

  const move = (query) => go("history", { prefix, part: route.query.part, from, upto, ...query }, true);
  const next = value?.more_keys && rows.length ? encode(new Uint8Array([...rows.at(-1).key, 0])) : "";
  const hasOlder = older > 0 || Number(value?.cut_below) > 0;
  const beyond = hasOlder ? axis.first : 0;

  return html`<section class="history" aria-label="History">
    <div class="tools">
      <${Search} prefix=${prefix} search=${(text) => move({ prefix: text, part: "", from: "" })} />
      <span class="muted summary">${value ? html`<${Summary} answer=${value} first=${axis.first}
        ...${{ rows, hasOlder, from, upto, range }} />` : error ? "" : "Reading…"}</span>
      ${value?.since && html`<button onClick=${() => move({ from: range.key })}>All keys</button>`}
      ${from && html`<button onClick=${() => move({ from: "" })}>Recent changes</button>`}
      ${next && !value.since && html`<button onClick=${() => move({ from: next })}>More keys</button>`}
      ${beyond > 0 && html`<button onClick=${() => move({ upto: beyond - 1 })}>Before revision ${count(beyond)}</button>`}
      ${upto > 0 && html`<button onClick=${() => move({ upto: 0 })}>Latest</button>`}
      <span class="legend" aria-hidden="true"><i class="k created">○</i> created <i class="k put">●</i> put <i class="k deleted">✕</i> deleted</span>
    </div>
    ${part && html`<div class="tools" role="group" aria-label="Readable keys">
      <span class="muted">This user may read only</span>${parts.map((it) => html`
      <button aria-pressed=${it === part} onClick=${() => move({ part: it.key, from: "" })}>${rangeText(it)}</button>`)}
    </div>`}
    <${Alarm} problem=${problem} />
    <${Stale} /><${Failure} error=${error} what="the history of keys" />
    <div class="split">
      <div class="box" ref=${box}>
        ${rows.length > 0 && html`<${Grid} ...${{ rows, columns, axis, names, scale, change, select, reading, read, floor, line, compactAt, current }} watchers=${watching} />`}
        ${value && !rows.length && html`<${NoRows} ...${{ prefix, part, from, upto }} />`}
      </div>
      <${Panel} ...${{ rows, change, select, reading, read, floor, line, compactAt, going, current, range, problem }}
        hasOtherKeys=${Boolean(value?.more_keys || value?.since || from || upto)} />
    </div>
  </section>`;
}

/**
 * Summary says which keys and changes the grid has. first is the revision of its first column.
 * @param {{ answer: { since?: number, more_keys?: boolean }, rows: { changes: { revision: number }[] }[],
 *   first: number, hasOlder: boolean, from: string, upto: number, range: { key: string } }} props
 */
function Summary({ answer: { since, more_keys: hasMore }, rows, first, hasOlder, from, upto, range }) {
  const isLater = Boolean(from) && from !== range.key;
  const keys = extentText({
    shown: rows.length, noun: "key", which: isLater ? "% of a later page" : "the first %", hasMore: hasMore || isLater,
  });
  const shown = rows.flatMap((r) => r.changes).filter((c) => c.revision >= first).length;
  const changes = extentText({ shown, noun: "change", which: "the latest %", hasMore: hasOlder });
  if (!since) return `${keys}, ${changes}${upto ? `, up to revision ${count(upto)}` : ""}`;
  return html`<strong>Recent changes</strong>: ${keys} changed since revision ${count(since)}`;
}

/**
 * NoRows explains an empty grid. Only the answer for all keys and revisions shows that the store is empty.
 * @param {{ prefix: string, part?: import("../ranges.js").Range, from: string, upto: number }} props
 */
function NoRows({ prefix, part, from, upto }) {
  if (!prefix && !part && !from && !upto) return html`<${Empty} />`;
  const text = part || from || upto ? "The history has no change in this selection of keys and revisions."
    : `The store contains no key that begins with “${prefix}”, and the history does not either.`;
  return html`<p class="empty">${text}</p>`;
}

// Empty offers sample data, whose history has all kinds of changes.
function Empty() {
  const app = useApp(), { settings, ctl, call, perform } = app;
  // A lab names revisions, which would be wrong after any other change.
  if (settings.lab) return html`<div class="empty"><p>The store is empty. Its history will appear here.</p></div>`;
  const add = async () => {
    for (const [name, value] of sample) {
      const key = new TextEncoder().encode(name), done = ({ header }) => `revision ${header.revision}`;
      if (!await perform(value ? { line: putLine(app, key, new TextEncoder().encode(value)), same: true, run: async () => done(await call("kv/put", { key: encode(key), value: encodeText(value) })) }
        : { line: `${ctl} del ${name}`, same: true, run: async () => done(await call("kv/deleterange", { key: encode(key) })) })) break;
    }
  };
  return html`<div class="empty"><p>The store is empty. Put a key to start its history, or begin with sample data.</p>
    <p><${Action} class="main" act=${add}>Add sample data</${Action}></p></div>`;
}

const sample = [
  ["greeting", "hello"], ["config/limit", "10"], ["greeting", "hello, world"], ["config/mode", "fast"], ["jobs/1", "waiting"], ["greeting", ""],
  ["config/limit", "20"], ["jobs/1", "done"], ["greeting", "hello again"], ["jobs/1", ""], ["config/mode", "safe"],
];

function Search({ prefix, search }) {
  const [text, setText] = useState(prefix);
  useEffect(() => setText(prefix), [prefix]);
  useEffect(() => {
    const timer = setTimeout(() => text !== prefix && search(text), 300);
    return () => clearTimeout(timer);
  }, [text]);
  return html`<input type="search" class="search" placeholder="Keys that begin with…" aria-label="Keys that begin with" value=${text} onInput=${(e) => setText(e.target.value)} />`;
}
