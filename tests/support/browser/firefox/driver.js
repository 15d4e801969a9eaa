// Executes the calls of firefox.go with Puppeteer. The arguments are the path of Firefox, and an empty directory.
// Requests arrive on file descriptor 3, and responses and events leave on 4, in the format of protocol.go.
import { rm, symlink } from "node:fs/promises";
import { Socket } from "node:net";
import { launch } from "puppeteer-core";

const [executablePath, dir] = process.argv.slice(2), downloads = `${dir}/downloads`;
const requests = new Socket({ fd: 3, writable: false }), responses = new Socket({ fd: 4, readable: false });

/** @param {object} message */
const send = (message) => responses.write(JSON.stringify(message) + "\0");

/** @param {{ url?: string, error?: string }} params */
const report = (params) => send({ method: "incident", params });

const mouseAndHover = 6;
const browser = await launch({
  browser: "firefox", executablePath, userDataDir: `${dir}/profile`, timeout: 0,
  extraPrefsFirefox: {
    "browser.download.dir": downloads, "browser.download.folderList": 2, "network.proxy.type": 0,
    "browser.download.alwaysOpenPanel": false, "ui.prefersReducedMotion": 1,
    "ui.primaryPointerCapabilities": mouseAndHover, "ui.allPointerCapabilities": mouseAndHover,
  },
});
const page = await browser.newPage();
page.setDefaultTimeout(0); // protocol.go has the timeout
await page.setCacheEnabled(false); // otherwise Firefox keeps a style sheet that a test has removed
page.on("pageerror", (error) => report({ error: `exception in the page: ${error}` }));
page.on("console", (message) => {
  const error = `error in the console of the page: ${message.text()}`;
  if (["error", "warn", "assert"].includes(message.type())) report({ error });
});
page.on("request", (request) => report({ url: request.url() }));
page.on("response", (response) => {
  const url = response.url(), status = response.status();
  if (status >= 400) report({ url, error: `status ${status} for ${url}` });
});

/** @type {(modifier: "Shift" | "Control" | undefined, key: import("puppeteer-core").KeyInput) => Promise<void>} */
async function pressWith(modifier, key) {
  if (modifier) await page.keyboard.down(modifier);
  await page.keyboard.press(key);
  if (modifier) await page.keyboard.up(modifier);
}

/** @type {Record<string, (...args: any[]) => Promise<unknown>>} */
const methods = {
  open: () => page.bringToFront(),
  close: () => browser.close(),
  async navigate(url) { await page.goto(url, { waitUntil: "domcontentloaded" }); },
  resize: (width, height) => page.setViewport({ width, height }),
  async evaluate(expression) {
    try {
      const json = await page.evaluate(`(async () => JSON.stringify(await (${expression}\n)))()`);
      return { value: JSON.parse(String(json ?? "null")) };
    } catch (error) {
      if (String(error).includes("context was destroyed")) return { leftPage: true };
      throw error;
    }
  },
  async mouse({ type, x, y }) {
    await page.mouse.move(x, y);
    if (type === "mousePressed") await page.mouse.down();
    if (type === "mouseReleased") await page.mouse.up();
  },
  press: (key, shift) => pressWith(shift ? "Shift" : undefined, key),
  insert: (text) => page.evaluate((inserted) => {
    const focused = document.activeElement;
    const inner = focused instanceof HTMLIFrameElement ? focused.contentDocument : null;
    (inner ?? document).execCommand("insertText", false, inserted);
  }, text),
  paste: () => pressWith("Control", "v"),
  async saveDownloads(target) {
    await rm(downloads, { recursive: true, force: true });
    await symlink(target, downloads);
  },
  screenshot: () => page.screenshot({ encoding: "base64" }),
};

let unfinished = "";
requests.setEncoding("utf8").on("data", (text) => {
  const messages = (unfinished + text).split("\0");
  unfinished = messages.pop() ?? "";
  for (const { id, method, params } of messages.map((message) => JSON.parse(message))) {
    methods[method](...params ?? []).then(
      (result) => send({ id, result }), (error) => send({ id, error: { message: String(error) } }));
  }
});
requests.on("end", () => process.exit()); // Puppeteer then ends Firefox
