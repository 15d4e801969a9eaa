// The chapters of the course, and the student's progress, which the browser keeps.

/** @typedef {{ title: string, question: string, stops: string[], more: string[] }} Chapter */

const storageKey = "upkeep-progress";

/** @type {Record<string, string>} */
const kinds = { scenes: "Scene", lab: "Lab", rescue: "Mission", source: "Source" };

/** @type {(name: string) => string} returns "Lab" for "lab/3" */
export const kindOf = (name) => kinds[name.split("/")[0]];

/** @type {(name?: string) => string} returns the address of a lesson, or of the map */
export const addressOf = (name) => !name ? "#" : /^(lab|rescue)\//.test(name) ? `#lesson=${name}` : `#read=${name}`;

export class Course {
  /** @type {Set<string>} */ #done = new Set();

  /** @param {{ chapters: Chapter[] } & Record<"titles" | "labels", Record<string, string>>} contents of course.json */
  constructor({ chapters, titles, labels }) {
    this.chapters = chapters;
    this.titles = titles;
    this.labels = labels;
    this.path = chapters.flatMap((c) => c.stops);
    this.#recall();
  }

  #recall() {
    try {
      for (const name of localStorage.getItem(storageKey)?.split(" ") ?? []) this.#done.add(name);
    } catch { /* without storage, the progress ends with the tab */ }
  }

  /** @type {(name: string) => string} returns "Lab 2.1" for "lab/3", and "Scene" for a scene */
  labelOf(name) { return this.labels[name] ? `Lab ${this.labels[name]}` : kindOf(name); }

  /** @type {(lesson: string) => string} returns "lab/3" for "lab/2.1", and any other lesson unchanged */
  nameOf(lesson) { return Object.keys(this.labels).find((name) => lesson === `lab/${this.labels[name]}`) ?? lesson; }

  /** @param {string} name */
  isDone(name) { return this.#done.has(name); }

  /** @param {string} name */
  complete(name) {
    this.#recall(); // another tab may have added lessons
    this.#done.add(name);
    try {
      localStorage.setItem(storageKey, [...this.#done].join(" "));
    } catch { /* as above */ }
  }

  /** @param {string} name */
  chapterOf(name) { return this.chapters.find((c) => c.stops.includes(name) || c.more.includes(name)); }

  /** @type {(name: string) => string | undefined} returns the next stop. Optional lessons lead to the next chapter */
  after(name) {
    const last = this.path.includes(name) ? name : this.chapterOf(name)?.stops.at(-1);
    return last && this.path[this.path.indexOf(last) + 1];
  }

  /** @type {(name: string) => string} returns the text of the link that leaves a lesson */
  invitation(name) {
    const next = this.after(name), chapter = next && this.chapterOf(next);
    if (!chapter) return "Back to the map";
    if (chapter !== this.chapterOf(name)) return `Next chapter: ${chapter.title}`;
    return kindOf(next) === "Source" ? "Next: etcd's source"
      : `Next ${kindOf(next).toLowerCase()}: ${this.titles[next]}`;
  }
}
