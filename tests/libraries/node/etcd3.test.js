const assert = require("node:assert");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3 } = require("etcd3");

/** @param {import("node:test").TestContext} t */
function connect(t) {
  assert(process.env.ETCDCTL_ENDPOINTS, "ETCDCTL_ENDPOINTS is not set");
  const client = new Etcd3({ hosts: process.env.ETCDCTL_ENDPOINTS.split(",") });
  t.after(() => client.close());
  return client;
}

/**
 * @param {Set<string>} keys
 * @param {string} want
 */
async function eventually(keys, want) {
  for (let i = 0; i < 150 && [...keys].join() !== want; i++) await sleep(20);
  assert([...keys].join() === want, `got [${[...keys].join()}], want [${want}]`);
}

test("a watcher follows a prefix", async (t) => {
  const client = connect(t);
  /** @type {Set<string>} */
  const keys = new Set();
  const watcher = await client.watch().prefix("svc/").create();
  watcher.on("error", assert.ifError);
  watcher.on("put", (pair) => keys.add(pair.key.toString()));
  watcher.on("delete", (pair) => keys.delete(pair.key.toString()));
  await client.put("svc/1").value("a:80");
  await eventually(keys, "svc/1");
  await client.delete().key("svc/1");
  await eventually(keys, "");
});

test("a transaction counts once", async (t) => {
  const client = connect(t);
  await client.stm().transact(async (tx) => tx.put("count").value(((await tx.get("count").number()) ?? 0) + 1));
  const count = await client.get("count").number();
  assert(count === 1, `got ${count}, want 1`);
});
