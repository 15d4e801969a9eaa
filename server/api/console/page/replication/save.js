// Saves a recording as a single HTML file that plays without a cluster and without a network.
import { useEffect, useState } from "../ui.js";

// useSource returns the content of source.json, the functions behind the steps of an entry. It is undefined if this build has none.
export function useSource() {
  const [source, setSource] = useState();
  useEffect(() => {
    fetch("source.json").then((response) => response.ok ? response.json() : undefined).then(setSource, () => {});
  }, []);
  return source;
}

// savePage downloads a page that plays the recording, starting at the moment `from`.
export async function savePage(recording, source, from) {
  const data = JSON.stringify({ recording: recording.file(`A recording of ${recording.members.length} members`), source, from }).replaceAll("<", "\\u003c");
  const empty = await (await fetch("saved.html")).text(); // contains null instead of the data
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([empty.replace(">null<", () => `>${data}<`)], { type: "text/html" }));
  link.download = "replication.html";
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}
