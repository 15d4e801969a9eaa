// The current view and its parameters are stored after the "#" of the address, so that the browser's back button works: #/history?prefix=a
import { useState, useEffect, useCallback } from "./ui.js";

function read() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  const [view, part] = path === "storage" ? ["file", "inside"] : [path, ""]; // the view scrolls to the part
  return { view, part, query: Object.fromEntries(new URLSearchParams(query)) };
}

// useRoute returns the current route, and the function go(view, query, replace). The view is "" if the address names none.
export function useRoute() {
  const [route, setRoute] = useState(read);
  useEffect(() => {
    const moved = () => setRoute(read());
    addEventListener("hashchange", moved);
    return () => removeEventListener("hashchange", moved);
  }, []);
  const go = useCallback((view, query = {}, replace = false) => {
    const text = new URLSearchParams(Object.entries(query).filter(([, v]) => v)).toString();
    const hash = "#/" + view + (text ? "?" + text : "");
    if (replace) {
      history.replaceState(null, "", location.pathname + hash);
      setRoute(read());
    } else location.hash = hash;
  }, []);
  return [route, go];
}
