// @ts-check

// isFramed is set if the console is the picture of the playground. The page around it then shows the lab and the
// commands, and sends events to this document: "visibilitychange" whenever the cluster may have changed, and
// "commandstart" and "commandend" for each line of its terminal.
export const isFramed = "framed" in document.documentElement.dataset;
