// Short names for long keys. In a list, different keys have different names.
// @ts-check
import { show } from "./bytes.js";

/** @type {(text: string, most: number) => string} shortens a text in its middle: keys differ mostly at their ends */
export function ends(text, most) {
  const head = Math.floor(most / 3);
  return text.length <= most ? text : text.slice(0, head) + "…" + text.slice(text.length - (most - head - 1));
}

/**
 * shorten returns a name for each text. If the ends of some texts are the same, their names show the place where they
 * first differ. If even that is not enough, the names are numbered.
 * @type {(texts: string[], most: number) => string[]}
 */
export function shorten(texts, most) {
  /** @type {Map<string, string>} */ const names = new Map();
  const different = [...new Set(texts)].sort();
  for (const alike of groups(different, (text) => ends(text, most))) {
    const first = alike[0], last = alike[alike.length - 1];
    let same = 0;
    while (same < first.length && first[same] === last[same]) same++;
    const from = Math.max(0, same - Math.floor(most / 3));
    for (const text of alike) {
      names.set(text, alike.length > 1 ? `…${text.slice(from, from + most - 2)}…` : ends(text, most));
    }
  }
  for (const alike of groups(different, (text) => names.get(text) ?? "").filter(({ length }) => length > 1)) {
    alike.forEach((text, i) => names.set(text, `${names.get(text)?.slice(0, most - 6)}… (${i + 1})`));
  }
  return texts.map((text) => names.get(text) ?? text);
}

/** @type {(texts: string[], nameOf: (text: string) => string) => string[][]} returns the texts with the same name */
function groups(texts, nameOf) {
  /** @type {Map<string, string[]>} */ const byName = new Map();
  for (const text of texts) byName.set(nameOf(text), [...byName.get(nameOf(text)) ?? [], text]);
  return [...byName.values()];
}

/** @type {(keys: Uint8Array[], most: number) => string[]} */
export const keyNames = (keys, most) => shorten(keys.map((key) => show(key)), most);
