// Lets the playground connect this window to its cluster, before the console sends its first request.
if (frameElement) frameElement.dispatchEvent(new Event("connect"));
else location.replace("../index.html");
export {};
