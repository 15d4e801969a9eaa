// The console, which is the picture of the cluster. It runs in a frame; console/framed.js describes the events.
import { element } from "./dom.js";

/** @type {[RegExp, string][]} the view that shows the effect of a command */
const views = [
  [/^(member )?(kill|stop|start|restart|pause|resume|cut|join|lead|add|remove)\b|ctl\b.* move-leader/, "replication"],
  [/ctl maintenance/, "maintenance"],
  [/^(fill|compact|defrag|disarm)\b|ctl\b.* (compact|compaction|defrag|alarm|restore)\b/, "file"],
  [/^write\b|ctl\b.* (put|del|txn)\b/, "storage"], // the view File, at the index and the tree
  [/ctl\b.* (watch|lease|lock|elect)\b/, "watchers"],
  [/ctl\b.* get\b/, "storage"],
];

export class Picture {
  #isChosen = false; // whether the student has selected the view

  /**
   * @param {string} view
   * @param {(inner: Window) => void} connect is called before the console sends its first request
   * @param {() => void} changed is called when the view has changed
   */
  constructor(view, connect, changed) {
    this.view = view;
    this.frame = element("iframe", { src: `console/index.html#/${view}`, title: "The picture of the cluster" });
    this.frame.addEventListener("connect", () => {
      const inner = /** @type {Window} */ (this.frame.contentWindow), root = inner.document.documentElement;
      connect(inner);
      // The buttons of the console choose the theme and the size of letters.
      const { dataset } = document.documentElement;
      Object.assign(root.dataset, dataset);
      new MutationObserver(() => Object.assign(dataset, root.dataset)).observe(root, { attributes: true });
      inner.addEventListener("hashchange", () => {
        const shown = /\w+/.exec(inner.location.hash)?.[0] ?? this.view;
        this.#isChosen ||= shown !== this.view;
        this.view = shown;
        changed();
      });
      this.show(this.view); // it may have changed while the frame was loading
    });
    try {
      sessionStorage.removeItem("upkeep-user"); // the console's token for an earlier cluster
    } catch { /* without storage, there is no such token */ }
  }

  /** @param {string} view */
  show(view) {
    this.view = view;
    const address = this.frame.contentWindow?.location;
    if (address?.hash && address.hash !== `#/${view}`) address.replace(new URL(`#/${view}`, address.href));
  }

  /** @param {string} line shows the view for a command, unless the student has selected one */
  follow(line) {
    const [, view] = views.find(([pattern]) => pattern.test(line)) ?? [];
    if (view && !this.#isChosen) this.show(view);
  }

  /** @param {"visibilitychange" | "commandstart" | "commandend"} event */
  tell(event) { this.frame.contentDocument?.dispatchEvent(new Event(event)); }
}
