// Reads the size, the quota and the four parts of each member's file.
// @ts-check
import { call } from "../api.js";
import { isEqual } from "./read.js";

/**
 * @typedef {{ number: number, name: string, id: string, here: boolean, removed: boolean, raft?: object }} Member
 * @typedef {object} File
 * @property {string} name
 * @property {number} revision
 * @property {number} bytes 0 if the member does not answer
 * @property {number} used
 * @property {number} quota
 * @property {string[]} alarms
 * @property {import("../views/space.js").Account} [account]
 */

/**
 * readFiles returns known if no file has changed. Otherwise, it asks the member with the given number for the accounts.
 * @type {(members: Member[], number: number, known?: File[]) => Promise<File[]>}
 */
export async function readFiles(members, number, known) {
  const files = await Promise.all(members.map(readFile));
  if (known && isEqual(files, known.map((file) => ({ ...file, account: undefined })))) return known;
  /** @type {{ members?: { member: string, account?: File["account"] }[] }} */
  const status = await call(number, "upkeep/status", {}, { timeout: 4000 }).catch(() => ({}));
  const accounts = members.map(({ id }) => status.members?.find((m) => m.member === id)?.account);
  return files.map((file, i) => ({ ...file, account: accounts[i] }));
}

/** @type {(member: Member) => Promise<File>} */
async function readFile({ number, name, raft }) {
  const status = raft ? await call(number, "maintenance/status", {}, { timeout: 2000 }).catch(() => ({})) : {};
  const [bytes, used, quota] = [status.dbSize, status.dbSizeInUse, status.dbSizeQuota].map((n) => Number(n ?? 0));
  const revision = Number(status.header?.revision ?? 0);
  return { name, revision, bytes, used, quota, alarms: String(status.errors).match(/NOSPACE|CORRUPT/g) ?? [] };
}
