// Plays the scene of the open page from its beginning to its end, and compares the words with the picture in each frame. It looks only at
// the elements of the page. The value of this script is the list of failures.
(async () => {
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const text = (selector) => document.querySelector(selector)?.textContent ?? "";
  const labels = (selector) => all(selector).map((e) => e.getAttribute("aria-label"));

  // What the picture of raft shows.
  const is = (member, state) => labels(".picture .name").some((l) => l.startsWith(`${member}, ${state}`));
  const sends = (from, to, words) => labels(".message").some((l) => l.startsWith(`${from} to ${to}: `) && l.includes(words));
  const entries = (member) => labels(".entry").filter((l) => l.startsWith(`${member},`));
  const has = (member, words) => entries(member).some((l) => l.includes(words));
  const committed = (words, ...members) => members.every((m) => has(m, `${words}, committed`));
  const put = (key) => `put ${key} (4 bytes)`, empty = "first entry of a new leader";
  const ok = (key) => text(".client.answered").includes(key);
  const waits = () => text(".client .status").includes("…");
  const left = (row) => all(".node")[row].querySelector(".timer").getAttribute("stroke-dasharray").split(" ").reduce((part, whole) => part / whole);
  const healthy = () => is("m1", "leader") && is("m2", "follower") && is("m3", "follower");

  // What the pictures of the store show.
  const record = (key, revision) => text(`[data-key="${key}"] [data-revision="${revision}"]`);
  const response = () => text(".client .response");
  const copy = () => text(".watcher .copy");
  const needs = (revision) => text(".needs").endsWith(` ${revision} ▲`);
  const isClear = (selector) => all(".tick line").every((line) => line.getBoundingClientRect().left >= document.querySelector(selector).getBoundingClientRect().right);
  const share = (e) => parseFloat(e.style.width);
  const files = (holds) => all(".file").length === 3 && all(".file").every((f) => holds(share(f), share(f.querySelector(".used"))));
  const part = (kind) => Math.min(...all(`.file .${kind}`).map(share));
  const alarm = () => text(".alarm-state.raised") !== "";

  // What the pictures of the database file show.
  const strip = (state) => all(`.strip .${state} text`).map((e) => e.textContent).join();
  const unused = () => parseFloat(text(".strip .aside").split(", ")[1]);
  const requests = (member, state) => all(`.queues section:nth-child(${member}) li.${state}`).map((e) => e.textContent);
  const copying = (member) => text(`.queues section:nth-child(${member}) .copying`).includes("copy");
  const sizeOf = (member) => share(document.querySelector(`.queues section:nth-child(${member}) .file`));

  // What the picture must show when the words contain a phrase. Each sentence of a scene needs at least one rule.
  const rules = [
    [/m1 is the leader/, healthy],
    [/The thin mark/, () => all(".folded rect.committed").length === 3],
    [/a heartbeat \(the dots\)/, () => all(".heartbeat").length >= 2],
    [/ring around/, () => all(".node .timer").length === 2],
    [/key “(\w+)”.*client sends it to the leader/, (key) => sends("client", "m1", key)],
    [/client sends (m1|its next write).*key “(\w+)”/, (to, key) => sends("client", to === "m1" ? to : "m2", key) && !text(".message.request.reject")],
    [/sends this entry to both followers/, () => has("m1", "apple") && sends("m1", "m2", "add entry") && sends("m1", "m3", "add entry")],
    [/m2 has written the entry/, () => has("m2", "apple") && sends("m2", "m1", "my log equals yours")],
    [/client (still )?waits/, waits],
    [/m1 marks the entry as committed/, () => committed(put("apple"), "m1") && has("m2", "apple") && sends("m1", "client", "OK")],
    [/has its OK, although m3/, () => ok("apple") && !has("m3", "apple")],
    [/m3 has the entry, too/, () => committed(put("apple"), "m1", "m2", "m3")],
    [/(m\d) crashes/, (m) => is(m, "crashed")],
    [/m2 starts .*term (\d)|m2 no longer hears.*term (\d)/, (a, b) => is("m2", `candidate, term ${a ?? b}`) && sends("m2", "m3", "vote for me")],
    [/m2 runs out first/, () => left(1) < 0.01 && left(2) > 0.05],
    [/both run out at the same moment/, () => left(1) < 0.01 && left(2) < 0.01],
    [/gives up leading/, () => !text(".node.leader") && has("m1", "pear")],
    [/m3 votes for m2/, () => sends("m3", "m2", "you have my vote")],
    [/m2 is the leader of term (\d)/, (term) => is("m2", `leader, term ${term}`)],
    [/begins with an empty entry/, () => has("m2", empty)],
    [/m2 and m3 have the entry/, () => committed(put("pear"), "m2") && has("m3", "pear") && ok("pear")],
    [/m1 is cut off/, () => is("m1", "cut off")],
    [/its messages do not arrive/, () => has("m1", `${put("pear")}, not committed`) && sends("m1", "m2", "(lost)") && sends("m1", "m3", "(lost)")],
    [/their entry is committed/, () => committed(empty, "m2", "m3") && has("m1", "conflicts with another log")],
    [/Then the network works again/, () => !is("m1", "cut off")],
    [/m1 follows m2/, () => is("m1", "follower, term 3")],
    [/m1 has replaced “pear”/, () => text(".picture .lost text") === "pear" && has("m1", empty) && text(".client.unanswered") !== ""],
    [/m2 and m3 are candidates/, () => is("m2", "candidate, term 3") && is("m3", "candidate, term 3")],
    [/Both say no/, () => sends("m2", "m3", "I do not vote") && sends("m3", "m2", "I do not vote")],
    [/This is a split vote/, () => is("m2", "candidate") && is("m3", "candidate") && !sends("m2", "m3", "") && !sends("m3", "m2", "")],
    [/has written (?:the key )?“(\w+)”/, (key) => committed(put(key), "m1") && has("m2", key) && !has("m3", key) && ok(key)],
    [/m3 is running again/, () => is("m3", "follower") && has("m3", "apple") && !has("m3", "pear")],
    [/sends m3 the entries/, () => sends("m1", "m3", "add entries")],
    [/m3 has caught up/, () => ["apple", "pear", "plum"].every((key) => committed(put(key), "m1", "m2", "m3"))],

    [/An empty store is at revision 1/, () => text(".tick .current") === "1" && !all(".change").length],
    [/created the key “color” at revision 2/, () => /version 1 ?created at 2/.test(record("color", 2))],
    [/another key has the next number/, () => record("size", 3).includes("version 1")],
    [/added a record at revision 4/, () => /blue.*version 2 ?created at 2/.test(record("color", 4))],
    [/at revision 3, “color” was “red”/, () => text(".change.read").includes("red") && response().includes("red")],
    [/a tombstone, at revision 5/, () => record("color", 5).includes("deleted")],
    [/the key does not exist/, () => response().includes("not found") && text(".change.read") === ""],
    [/revision 4 still gets “blue”/, () => text(".change.read").includes("blue") && response().includes("blue")],
    [/version is 1 again/, () => /version 1 ?created at 6/.test(record("color", 6))],
    [/keeps a record of each change/, () => record("color", 2) !== ""],
    [/keep its own copy/, () => copy().includes("color = red")],
    [/needs revision 4 next/, () => record("size", 3) !== "" && copy().includes("size") && needs(4)],
    [/watcher is offline/, () => text(".watcher").includes("offline")],
    [/missed three changes/, () => record("size", 4).includes("deleted") && text(".tick .current") === "6" && needs(4)],
    [/compaction at revision 6/, () => text(".compacted") !== "" && isClear(".compacted text") && !record("color", 2) && !record("size", 4) && record("color", 5).includes("blue")],
    [/refuses the watch/, () => text(".watcher.refused").includes("compacted") && copy().includes("size")],
    [/replaced its copy/, () => copy().includes("blue") && !copy().includes("size") && needs(7)],
    [/received “green” at revision 7/, () => record("color", 7).includes("green") && copy().includes("green")],
    [/up to a limit, the quota/, () => files((size) => size < 5) && text(".quota") !== ""],
    [/The files grow/, () => files((size) => size > 30) && part("history") > 60 && !alarm()],
    [/put is (?:still )?refused/, () => text(".client.refused").includes("space exceeded") && alarm()],
    [/files are as large as before/, () => files((size, used) => size > 70 && used < 30) && part("free") > 70],
    [/files are small again/, () => files((size) => size < 30) && part("free") < 50],
    [/disarmed the alarm/, () => !alarm() && response().includes("OK")],

    [/They form a tree/, () => text(".tree").includes("branch") && text(".tree").includes("revisions 2–")],
    [/needs an index/, () => text(".on-index .index").includes("pear")],
    [/latest revision is 12/, () => text(".index .wanted") === "12" && all(".tree .wanted").length === 3],
    [/has copied the leaf/, () => all(".tree .written").length === 3 && all(".tree .used").length === 2],
    [/overwritten the older meta page/, () => text(".on-meta .valid").endsWith(text(".tree .written").match(/page \d+/)[0])],
    [/three replaced pages/, () => all(".strip .replaced").length === 3],
    [/copies to free pages/, () => all(".strip .written").length >= 3 && text(".index").includes("16")],
    [/one value of 1 MiB/, () => strip("written") === "1 MiB"],
    [/copied the first value, too/, () => strip("written") === "2 MiB" && strip("replaced") === "1 MiB"],
    [/more than half of the file is unused/, () => strip("written") === "4 MiB" && unused() > 50],
    [/kept for the reader/, () => strip("kept") === "4 MiB"],
    [/has released its pages/, () => !all(".strip .kept").length],
    [/deleted the seven old values|Why does it not shrink/,
      () => text(".tree").includes("revision 9") && unused() > 90],
    [/a new tree in a new file/, () => text(".strip .aside").includes("file: 1.") && unused() < 20],
    [/much of this file is free/, () => share(document.querySelector(".file .used")) < 50 && !copying(1)],
    [/the copy grows/, () => copying(1)],
    [/wait in a queue/, () => copying(1) && requests(1, "waits").length === 4],
    [/only now are the clients answered/, () => sizeOf(1) < 50 && requests(1, "answered").filter((r) => r.includes("after")).length === 4],
    [/Upkeep begins to copy/, () => copying(2)],
    [/answered at once/, () => copying(2) && requests(2, "answered").filter((r) => r.includes("at once")).length === 3],
    [/switched to the new file/, () => sizeOf(2) < 50 && !copying(2) && !requests(2, "waits").length],
  ];

  // The picture that answers the question of each scene. It must not be visible at the question, and must have been before the answer.
  const outcome = {
    "A put": () => ok("apple"),
    "A dead leader": () => is("m2", "leader"),
    "A leader that is cut off": () => !has("m1", "pear") && has("m1", empty),
    "Two candidates": () => sends("m2", "m3", "I do not vote"),
    "A member that returns": () => has("m3", "plum"),
    "The life of a key": () => record("color", 2) !== "" && record("color", 4) !== "",
    "A compaction under a watcher": () => text(".watcher.refused") !== "",
    "A full database": () => text(".client.refused").includes("put note"),
    "The pages of a file": () => all(".tree .written").length === 3,
    "A defragmentation": () => requests(1, "waits").length > 1,
  }[text("h1")];

  const failures = new Set();
  const fail = (why) => failures.add(`step ${text(".controls output")}: ${why}: ${text(".words")}`);
  let shown = false; // whether the outcome has been visible

  function compare() {
    const words = text(".words");
    if (text(".question")) return shown && fail("the picture has answered the question before it is asked");
    if (text(".verdict")) return shown || fail("the answer comes before the picture");
    const matching = rules.filter(([phrase]) => phrase.test(words));
    if (!matching.length) fail("no rule checks these words");
    for (const [phrase, holds] of matching) if (!holds(...words.match(phrase).slice(1))) fail(`the picture does not show ${phrase}`);
  }

  // For the last row of a hall, the words need a 30th of the height of the screen, and the letters in the picture a 42nd.
  function measure() {
    const height = (e) => parseFloat(getComputedStyle(e).fontSize) * (e.getScreenCTM?.().a ?? 1);
    if (height(document.querySelector(".words p:last-child")) < innerHeight / 30) fail("the words are too small");
    for (const e of all(".screen :is(text, p, li)")) {
      if (e.checkVisibility() && height(e) < innerHeight / 42) fail(`“${e.textContent}” is too small`);
    }
    const box = (selector) => document.querySelector(selector).getBoundingClientRect();
    if (box(".words > :last-child").bottom > box(".controls").top || box(".controls").bottom > innerHeight) fail("the words do not fit");
    if (document.documentElement.scrollWidth > innerWidth) fail("the picture is too wide");
    if (all(".pan button").length) fail("the logs do not fit");
  }

  // Take over the clock of the page, so that no frame is missed, however busy the machine is.
  let next, now = performance.now();
  await new Promise((resolve) => { window.requestAnimationFrame = (callback) => { next = callback; resolve(); }; });
  const press = (key) => dispatchEvent(new KeyboardEvent("keydown", { key }));
  const frame = 50, longest = 4 * 60000; // ms

  let before = {}, rested = false, steps = 0, asked = 0;
  for (let played = 0; !text(".verdict") || !rested; played += frame) {
    if (played > longest) return [...failures, `the scene has not ended after ${longest} ms`];
    if (played) next(now += frame);
    const current = { step: text(".controls output"), picture: document.querySelector(".screen").innerHTML };
    const moved = current.picture !== before.picture;
    if (current.step !== before.step) { // the first frame with these words
      if (text(".verdict") && moved) fail("the picture still moves");
      compare();
      steps++;
      rested = false;
    } else if (!moved && !rested && !text(".words.past")) { // the frame in which the viewer reads them
      compare();
      measure();
      rested = true;
    }
    if (moved) shown ||= outcome();
    if (played === frame) press(" ");
    if (text(".question") && rested && text(".controls .main") === "Play" && !asked++) press("1");
    before = current;
  }
  if (steps !== all(".controls li").length) failures.add(`only ${steps} steps were shown`);
  if (!asked) failures.add("the scene did not wait at its question");
  return [...failures];
})()
