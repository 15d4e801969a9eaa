// The gets whose way the view File draws: those of its own buttons, and those of the playground's terminal.
// @ts-check
import { lastGet } from "../api.js";
import { decode } from "../bytes.js";
import { isFramed } from "../framed.js";
import { keyLine } from "../shell.js";

/**
 * @typedef {object} Get a read and its result; cmd/playground/gets.go has the same fields
 * @property {string} member the ID of the member that has answered
 * @property {string} key the first key of the response, or else the requested one; in base64
 * @property {number} count of the keys in the response
 * @property {number} asked the requested revision, or 0
 * @property {number} current the revision of the store
 * @property {number} found the revision of the first value, or 0
 * @property {number} number distinguishes equal reads; negative for a click
 */

/** @type {Get | undefined} */ let latest;
let typed = 0, clicks = 0;

/** @returns {Promise<Get | undefined>} */
export async function latestGet() {
  /** @type {Get | null} */ const get = isFramed ? await lastGet() : null;
  if (get && get.number !== typed) [latest, typed] = [get, get.number];
  return latest;
}

/** @type {(app: any, key: string) => Promise<void>} reads a key, which is in base64. app is the result of useApp */
export const performGet = (app, key) => app.perform({
  same: true, line: keyLine(app, "get", decode(key), "", "kv/range", { key }),
  async run() {
    const { header, kvs = [] } = await app.call("kv/range", { key });
    const found = Number(kvs[0]?.mod_revision ?? 0), current = Number(header.revision);
    latest = { member: header.member_id, key, count: kvs.length, asked: 0, current, found, number: -++clicks };
    return found ? `the value of revision ${found}` : "not found";
  },
});
