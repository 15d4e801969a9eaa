// Holds a lock for TestHolders, which describes the arguments and the output.
const { once } = require("node:events");
const { Etcd3 } = require("etcd3");

const TTL = 6;

/**
 * @param {string} kind
 * @param {string} key
 * @param {string[]} endpoints
 */
async function hold(kind, key, endpoints) {
  // The library draws a member for each call. It gets the first one until the lease is renewed, and then the last one.
  Math.random = () => 0.99;
  const lease = new Etcd3({ hosts: endpoints.reverse() }).lease(TTL);
  await Promise.all([once(lease, "keepaliveSucceeded"), lease.put(key).value("").exec()]);
  Math.random = () => 0;
  const lose = () => {
    console.log("lost");
    lease.release();
  };
  // This event alone comes too late: without an answer, the library waits for two TTLs.
  lease.on("lost", lose);
  if (kind === "correct") {
    const deadline = setTimeout(lose, TTL * 1000);
    lease.on("keepaliveSucceeded", () => deadline.refresh());
  }
  console.log("held");
}

process.stdin.resume().on("end", () => process.exit());
hold(process.argv[2], process.argv[3], process.argv[4].split(","));
