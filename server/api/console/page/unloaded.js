// Shows a message if a script or a style sheet does not load. It is no module, so that it runs even if they all fail.
// @ts-check
addEventListener("error", ({ target }) => {
  const isStyle = target instanceof HTMLLinkElement && target.rel === "stylesheet";
  const address = target instanceof HTMLScriptElement ? target.src : isStyle && target.href;
  if (!address) return;
  // The event names only the first module, even if the fault is in one that it imports.
  const requests = /** @type {PerformanceResourceTiming[]} */ (performance.getEntriesByType("resource"));
  const refused = !isStyle && requests.find((r) => r.responseStatus >= 400 && r.name.endsWith(".js"));
  const message = Object.assign(document.createElement("p"), { className: "problem", role: "alert" });
  message.textContent = (refused ? `${refused.name} cannot be loaded: status ${refused.responseStatus}.`
    : `${address}${isStyle ? "" : ", or a file that it needs,"} cannot be loaded.`)
    + " Reload the page. If that does not help, check that the web server has all files, and serves .js as JavaScript.";
  if (document.body) document.body.prepend(message);
  else addEventListener("DOMContentLoaded", () => document.body.prepend(message));
}, true);
