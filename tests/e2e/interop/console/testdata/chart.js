// Drives a virtual cluster from the console's page, and measures the chart as a reader would: by its axes.
// chart_test.go evaluates this file, and calls the functions of window.story.
void (async () => {
  const api = await import("/api.js"), members = [1, 2, 3];
  /** @type {(selector: string, within?: ParentNode) => any[]} */
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const lane = (/** @type {string} */ name) => all(`.lane[data-member=${name}]`)[0];
  const status = () => api.call(1, "upkeep/status");
  const clock = async () => Number((await api.call(1, "inspect/raft")).member.time) / 1e6;
  /** @type {{ at: number, members: any[] }[]} the accounts at some times */ const noted = [];
  /** @type {{ at: number, kind: string, name: string }[]} events that the history of maintenance does not list */
  const caused = [];
  const advancing = new AbortController();

  /** @type {(count: number, kibibytes: number, key?: (i: number) => string) => Promise<boolean>} false if refused */
  async function write(count, kibibytes, key = () => "report") {
    const value = btoa("x".repeat(1024 * kibibytes));
    for (let i = 0; i < count; i++) {
      const error = await api.call(1, "kv/put", { key: btoa(key(i)), value }, { timeout: 60000 })
        .then(() => {}, (e) => e);
      if (error?.message.includes("space exceeded")) return false;
      if (error) throw error;
    }
    return true;
  }

  /** @type {(kind: string, names: string[]) => Promise<void>} */
  async function note(kind, names) {
    const at = await clock();
    caused.push(...names.map((name) => ({ at, kind, name })));
  }

  /** @type {(at: number, now: number) => number} uses the ticks "now" and, for example, "2 h ago" */
  function positionOf(at, now) {
    const ticks = all(".chart g.tick"), present = ticks.findIndex((tick) => tick.textContent === "now");
    const [x0, x1] = [present, present - 1].map((i) => ticks[i].transform.baseVal[0].matrix.e);
    const [n, unit] = ticks[present - 1].textContent.split(" ");
    return x0 - (x0 - x1) * (now - at) / (n * { s: 1e3, min: 60e3, h: 3600e3 }[unit]);
  }

  /** @type {(name: string, part: string, x: number) => number} the top of a part, as a share of the quota */
  function heightOf(name, part, x) {
    const [zero, quota] = ["line.axis", "line.quota"].map((line) => all(line, lane(name)).at(-1).y1.baseVal.value);
    let y = zero - 0.05;
    while (all(`path.${part}`, lane(name)).some((path) => path.isPointInFill(new DOMPoint(x, y)))) y -= 0.1;
    return (zero - y) / (zero - quota);
  }

  window.story = {
    write, command: api.command,
    hide(/** @type {boolean} */ value) { // a hidden page sends no requests, which saves time
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    },
    beginAdvance() { // lasts until endAdvance
      const headers = { "Upkeep-Console-Token": sessionStorage.getItem("upkeep-console") ?? "" };
      const body = JSON.stringify({ command: "advance 10000h" });
      fetch("/cluster/command", { method: "POST", headers, body, signal: advancing.signal }).catch(() => {});
    },
    endAdvance: () => advancing.abort(),
    async pass(/** @type {string} */ half) { // notes the accounts in the middle of an idle time
      await api.command(`advance ${half}`);
      noted.push({ at: await clock(), members: (await status()).members });
      await api.command(`advance ${half}`);
    },
    async compact() {
      const { header } = await api.call(1, "kv/range", { key: btoa("none") });
      await api.call(1, "kv/compaction", { revision: header.revision, physical: true }, { timeout: 60000 });
      await note("compaction", members.map((number) => `m${number}`));
    },
    async noteAlarms(/** @type {string} */ kind) {
      const { alarms = [], members: figures } = await status();
      await note(kind, alarms.map(({ member }) => figures.find((m) => m.member === member).name));
    },

    /** @returns {Promise<string>} the differences between the chart and the cluster */
    async differences() {
      const now = await clock(), { members: figures } = await status(), wrong = [];
      const { events = [] } = await api.call(1, "upkeep/history", { limit: "1000" });
      const defragmentations = events.filter((e) => e.type === "ENDED" && e.kind === "DEFRAG").map((e) =>
        ({ at: e.time / 1e6, kind: "defragmentation", name: figures.find((m) => m.member === e.member).name }));
      const automatic = events.reduce((sum, e) => sum + Number(e.type === "COMPACTED" ? e.count : 0), 0);
      for (const { name } of figures) {
        for (const kind of ["compaction", "defragmentation", "alarm", "disarm"]) {
          const want = [...caused, ...defragmentations].filter((e) => e.kind === kind && e.name === name);
          const marks = all(`.mark.${kind}`, lane(name)), n = want.length + (kind === "compaction" ? automatic : 0);
          const drawn = marks.reduce((sum, mark) => sum + Number(mark.dataset.count), 0);
          if (drawn !== n) wrong.push(`${name} has ${drawn} marks for ${n} × ${kind}`);
          const places = marks.flatMap((mark) => all(".tick, .stem", mark))
            .map((path) => path.getPointAtLength(path.matches(".stem") ? path.getTotalLength() : 0).x);
          for (const x of want.map(({ at }) => positionOf(at, now))) {
            if (!places.some((place) => Math.abs(place - x) < 3)) wrong.push(`${name}: ${kind} at ${places}, not ${x}`);
          }
        }
      }
      for (const { at, members: then } of [...noted, { at: now, members: figures }]) {
        for (const { name, account, quota } of then) {
          let bytes = 0;
          for (const part of ["data", "history", "unused", "free"]) {
            bytes += Number(account[part] ?? 0);
            const share = heightOf(name, part, positionOf(at, now) + (at === now ? 5 : 0));
            const isClose = Math.abs(share - bytes / quota) <= 0.02;
            if (!isClose) wrong.push(`${name}: ${part} ends at ${share * quota}, not ${bytes}`);
          }
        }
      }
      return wrong.join("\n");
    },
  };
})();
