// Source code: the guided reading at the end of a chapter, and the functions of a lab. site/course.go writes the data.
import { byID, element, paragraphs } from "./dom.js";
import { loadJSON } from "./files.js";

/**
 * @typedef {{ name: string, etcd: boolean, url: string, line: number, source: string }} Excerpt
 * @typedef {{ diagram: string, text: string, excerpts: Excerpt[] }} Reading
 */

const keywords = "break case chan const continue default defer else for func go if interface map range return select "
  + "struct switch type var";
const token = new RegExp(`(//.*|"(?:[^"\\\\\n]|\\\\.)*"|\\b(?:${keywords.replaceAll(" ", "|")})\\b)`);

/** @param {Excerpt} excerpt */
function listing({ name, etcd, url, line, source }) {
  const pieces = source.split(token).map((piece, i) => i % 2 === 0 ? piece
    : element("span", { className: piece[0] === "/" ? "comment" : piece[0] === '"' ? "string" : "keyword" }, piece));
  const path = url.replace(/.*github.com\/[^/]+\/|\/blob\/[^/]+/g, "");
  return element("figure", { className: "listing" },
    element("figcaption", {}, element("strong", {}, `${etcd ? "etcd" : "Upkeep"}: ${name}`),
      element("a", { href: `${url}#L${line}`, target: "_blank", rel: "noreferrer" }, path),
      etcd ? element("small", {}, `© its authors, ${path.startsWith("bbolt") ? "MIT" : "Apache 2.0"} licence`) : ""),
    element("pre", { tabIndex: 0 }, ...pieces));
}

/** @param {Excerpt[]} excerpts are shown side by side, above the page */
function popUp(excerpts) {
  byID("listings", HTMLElement).replaceChildren(...excerpts.map(listing));
  byID("code", HTMLDialogElement).showModal();
}

/**
 * showCode shows a function of a lab, and its counterpart: the one at the same position among those of the other
 * project.
 * @type {(lesson: string, number: number) => Promise<void>}
 */
export async function showCode(lesson, number) {
  /** @type {Reading} */ const { excerpts } = await loadJSON(`readings/${lesson}.json`);
  const wanted = excerpts[number - 1], projects = [true, false].map((etcd) => excerpts.filter((e) => e.etcd === etcd));
  const position = Math.max(...projects.map((list) => list.indexOf(wanted)));
  if (wanted) popUp(projects.flatMap((list) => list[position] ?? []));
}

/** @type {(name: string, title: string, end: HTMLElement) => Promise<HTMLElement[]>} returns the text and the code */
export async function guidedReading(name, title, end) {
  /** @type {Reading} */ const { diagram, text, excerpts } = await loadJSON(`readings/${name}.json`);
  const beside = element("div", { className: "beside" }, listing(excerpts[0]));
  /** @param {string} piece */
  const code = (piece) => {
    const excerpt = excerpts.find((e) => e.name === piece);
    if (!excerpt) return element("code", {}, piece);
    return element("button", { className: "symbol", ariaPressed: String(excerpt === excerpts[0]), onclick() {
      for (const b of article.querySelectorAll(".symbol")) b.ariaPressed = String(b.textContent === piece);
      beside.replaceChildren(listing(excerpt));
      if (!beside.offsetParent) popUp([excerpt]); // a phone has no room beside the text
    } }, piece);
  };
  /** @type {HTMLElement} */
  const article = element("article", { className: "prose" },
    element("p", { className: "kicker" }, "etcd's source"), element("h1", {}, title),
    element("pre", { tabIndex: 0 }, diagram),
    element("p", { className: "muted" }, "Select a blue name to read its code."),
    ...paragraphs(text, code), end);
  return [article, beside];
}
