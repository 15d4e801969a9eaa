// A map of the database file. Each cell is a page, or several pages, in the order of the file.
import { html, useEffect, useLayoutEffect, useRef, useState } from "../ui.js";
import { useAnswer } from "../answer.js";
import { useApp } from "../app.js";
import { Excerpt } from "../excerpt.js";
import { count, percent, plural, size } from "../format.js";
import { endpoint } from "../shell.js";
import { Failure, Line } from "../parts.js";

const kinds = ["meta", "branch", "leaf", "overflow", "free"];
const usualHeight = 160, largestCell = 16; // px; the map shares a screen of 720 px with the tree and the bar

// PageMap shows the pages of the file as a map. changes has "written", "freed" or "" for each cell. asked is the number
// of the page that is selected first, or undefined.
export function PageMap({ file, changes, asked }) {
  const { scale } = useApp();
  const canvas = useRef();
  const [width, setWidth] = useState(600);
  const [page, select] = useState(asked ?? null); // the selected page
  const cells = file.cells || [], each = Number(file.cell_pages || 1);
  const at = page === null ? null : Math.floor(page / each);
  const fitting = Math.sqrt(width * usualHeight * scale / Math.max(1, cells.length));
  const cell = Math.max(6, Math.floor(Math.min(largestCell * scale, fitting)));
  const across = Math.max(1, Math.floor(width / cell)), down = Math.ceil(cells.length / across);

  useLayoutEffect(() => {
    const measure = new ResizeObserver(() => setWidth(canvas.current.parentElement.clientWidth - 24));
    measure.observe(canvas.current.parentElement);
    return () => measure.disconnect();
  }, []);
  const [theme, setTheme] = useState(0); // a change of colors does not redraw the canvas by itself
  useEffect(() => {
    const changed = () => setTheme((n) => n + 1);
    const watch = new MutationObserver(changed), scheme = matchMedia("(prefers-color-scheme: dark)");
    watch.observe(document.documentElement, { attributes: true });
    scheme.addEventListener("change", changed);
    return () => { watch.disconnect(); scheme.removeEventListener("change", changed); };
  }, []);
  useLayoutEffect(() => draw(canvas.current, cells, { changes, cell, across, down, width, at }),
    [file, changes.join(), cell, across, width, at, theme]);

  const pick = (e) => {
    const i = Math.floor(e.offsetY / cell) * across + Math.floor(e.offsetX / cell);
    if (cells[i]) select(i * each);
  };
  const press = (e) => {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -across, ArrowDown: across, Home: -Infinity, End: Infinity }[e.key];
    if (e.key === "Escape") select(null);
    else if (step) select(Math.max(0, Math.min(cells.length - 1, (at ?? 0) + step)) * each);
    else return;
    e.preventDefault();
    e.stopPropagation();
  };
  return html`<div class="block"><h2>${plural(file.pages, "page")} of ${size(file.page_size)}${" "}
    <span class="muted">in the order of the file${each > 1 ? `, ${each} in each cell` : ""}</span></h2>
    <canvas class="map" ref=${canvas} tabindex="0" role="application" aria-label=${`Map of ${plural(file.pages, "page")}. Use the arrow keys to move.`} onPointerDown=${pick} onKeyDown=${press}></canvas>
    <p class="keys" aria-hidden="true">${[...kinds, ...["written", "freed"].filter((it) => changes.includes(it))]
      .map((k) => html`<span><i class=${"swatch " + k}></i>${names[k]}</span>`)}<span>pale: partly empty</span></p>
    ${at !== null && cells[at] && html`<${Page} page=${page} select=${select} file=${file} scroll=${page === asked} />`}</div>`;
}

const names = {
  meta: "meta pages", branch: "branch pages", leaf: "keys and values", overflow: "rest of large values", free: "free",
  written: "just written", freed: "just freed",
};

// kindOf returns the most frequent kind of page in a cell.
const kindOf = (cell) => kinds.reduce((best, k) => Number(cell[k] || 0) > Number(cell[best] || 0) ? k : best, "free");

function draw(canvas, cells, { changes, cell, across, down, width, at }) {
  const ratio = devicePixelRatio || 1;
  canvas.width = width * ratio;
  canvas.height = down * cell * ratio;
  canvas.style.height = `${down * cell}px`;
  canvas.style.width = `${width}px`;
  const paint = canvas.getContext("2d"), style = getComputedStyle(canvas);
  paint.scale(ratio, ratio);
  const probe = document.createElement("i");
  canvas.parentElement.append(probe);
  const colours = Object.fromEntries([...kinds, "written"].map((k) => {
    probe.className = "swatch " + k;
    return [k, getComputedStyle(probe).backgroundColor];
  }));
  probe.remove();
  const gap = cell > 8 ? 1.5 : 1;
  cells.forEach((c, i) => {
    const x = i % across * cell, y = Math.floor(i / across) * cell, kind = kindOf(c);
    const pages = Number(c.branch || 0) + Number(c.leaf || 0) + Number(c.overflow || 0);
    const fill = pages ? Math.min(1, Number(c.used_bytes || 0) / (pages * 4096)) : 1;
    paint.globalAlpha = pages ? 0.3 + 0.7 * fill : 1;
    const side = cell - gap;
    if (kind === "free") {
      paint.lineWidth = changes[i] === "freed" ? cell / 16 : 0.5; // thicker lines would look like a page in use
      paint.strokeStyle = changes[i] === "freed" ? colours.written : "gray";
      paint.stroke(new Path2D(`M${x + 1} ${y + 1}h${side - 2}v${side - 2}h${2 - side}Zl${side - 2} ${side - 2}`));
    } else {
      paint.fillStyle = colours[changes[i] === "written" ? "written" : kind];
      paint.fillRect(x, y, side, side);
    }
    if (i === at) {
      paint.globalAlpha = 1;
      paint.strokeStyle = style.color;
      paint.lineWidth = 2;
      paint.strokeRect(x - 0.5, y - 0.5, cell - gap + 1, cell - gap + 1);
    }
  });
  paint.globalAlpha = 1;
}

const mostElements = 100;

// Page shows a single page with its keys. If scroll is set, it moves into view.
function Page({ page, select, file, scroll }) {
  const { ctl, call, member } = useApp();
  const box = useRef();
  const [answer, setAnswer] = useAnswer([page]);
  useEffect(() => {
    const ended = new AbortController();
    call("inspect/page", { page: String(page), limit: String(mostElements) }, { signal: ended.signal, timeout: 30000 })
      .then((value) => setAnswer({ value }), (error) => ended.signal.aborted || setAnswer({ error }));
    return () => ended.abort();
  }, [page]);
  const p = answer?.value;
  useEffect(() => {
    if (scroll && answer) box.current.scrollIntoView({ block: "center" });
  }, [Boolean(answer)]);
  return html`<div ref=${box}><h2>Page ${count(page)} <span class="muted">${p ? `${p.kind}${p.bucket ? ` of ${p.bucket}` : ""}${p.used_bytes ? `, ${percent(Number(p.used_bytes), Number(p.page_size) * (1 + Number(p.overflow || 0)))} full` : ""}` : ""}</span></h2>
    <${Failure} error=${answer?.error} what="this page" />
    <p class="actions"><button disabled=${page <= 0} onClick=${() => select(page - 1)}>Previous</button><button disabled=${page >= Number(file.pages) - 1} onClick=${() => select(page + 1)}>Next</button>
      ${(p?.path || []).filter((n) => Number(n) !== page).map((n, i) => html`<button onClick=${() => select(Number(n))}>${i ? "" : "root "}${n}</button>`)}
      <button class="quiet" onClick=${() => select(null)}>Close</button></p>
    ${p?.kind === "meta" ? html`<ul class="meta-facts">${p.elements?.map((e) => html`<li>${e.text}${" "}
      ${e.child && html`<button class="quiet" onClick=${() => select(Number(e.child))}>Show it</button>`}</li>`)}</ul>`
    : p?.elements?.length > 0 && html`<div class="scroll" tabindex="0"><table><thead><tr><th>${p.kind === "branch" ? "first key" : "key"}</th><th class="number">${p.kind === "branch" ? "page" : "value"}</th></tr></thead>
      <tbody>${p.elements.map((e) => html`<tr><th>${e.text || e.key}</th><td class="number">${p.kind === "branch" ? html`<button class="quiet" onClick=${() => select(Number(e.child))}>${e.child}</button>` : size(e.value_bytes)}</td></tr>`)}</tbody></table></div>`}
    <${Excerpt} shown=${mostElements} total=${p?.count} noun="key" which="the first %" />
    <${Line}>${ctl} inspect file --page=${page} ${endpoint(member)}</${Line}></div>`;
}
