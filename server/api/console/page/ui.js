// The libraries of the page: Preact, its hooks, and htm instead of JSX.
import { h, render, Component, Fragment, createContext } from "./vendor/preact.js";
import htm from "./vendor/htm.js";

export const html = htm.bind(h);
export { render, Component, Fragment, createContext };
export { useState, useEffect, useLayoutEffect, useRef, useMemo, useCallback, useContext } from "./vendor/hooks.js";
