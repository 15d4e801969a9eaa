'use strict';
const { clearTimeout, setTimeout } = require('node:timers');
const { Cluster, UnsupportedError, withLike } = require('./cluster');

// idle contains the clusters that no test uses: { flags, cluster, timer }. They end after idleTime, because Jest loads this module anew for each
// file of tests, and would otherwise collect a cluster for each.
const idle = new Set();
const idleTime = 2000; // ms
const mostIdle = 3; // each takes more than 100 MB

async function take(flags) {
  const found = [...idle].find(entry => entry.flags === JSON.stringify(flags));
  if (!found) return Cluster.start(flags);
  idle.delete(found);
  clearTimeout(found.timer);
  try {
    await found.cluster.reset();
    return found.cluster;
  } catch { // its process has ended
    await found.cluster.close({ check: false });
    return Cluster.start(flags);
  }
}

async function giveBack(flags, cluster) {
  const entry = { flags: JSON.stringify(flags), cluster };
  entry.timer = setTimeout(() => end(entry), idleTime).unref();
  idle.add(entry);
  if (idle.size > mostIdle) await end([...idle][0]);
}

/**
 * Ends an idle cluster.
 * @param {{ cluster: Cluster, timer?: Parameters<typeof clearTimeout>[0] }} entry
 * @returns {Promise<void>}
 */
function end(entry) {
  idle.delete(entry);
  clearTimeout(entry.timer);
  return entry.cluster.close({ check: false });
}

// testName returns the name of the running test in Vitest, node:test or Jest.
const testName = context => context?.task?.name ?? context?.name ?? globalThis.expect?.getState?.().currentTestName;

// withTimeline returns an error that also shows the timeline. Some runners print the message of an error, and others print its stack.
function withTimeline(thrown, timeline) {
  const message = `${thrown?.message ?? thrown}\n\n${timeline}\n`;
  const error = new Error(message);
  const frames = String(thrown?.stack ?? '').split('\n').filter(line => /^\s+at /.test(line));
  error.name = thrown?.name ?? 'Error';
  error.stack = [`${error.name}: ${message}`, ...frames].join('\n');
  if (thrown?.showDiff) Object.assign(error, { showDiff: true, actual: thrown.actual, expected: thrown.expected }); // for Vitest
  return error;
}

// skip skips the running test. Jest cannot do that, and would report it as passed. So there it fails.
function skip(context, reason) {
  if (typeof context?.skip !== 'function') {
    throw new UnsupportedError(`${reason}\nThis runner cannot skip a running test. To skip it on etcd, `
      + 'declare it with (process.env.UPKEEP_ETCD ? test.skip : test).');
  }
  context.skip(reason);
}

/**
 * Returns the subtests that the context of node:test starts from here on. A test need not await them.
 * @param {{ test?: (...args: unknown[]) => unknown } | undefined} context
 * @returns {unknown[]}
 */
function collectSubtests(context) {
  /** @type {unknown[]} */ const started = [];
  if (typeof context?.test !== 'function') return started;
  const start = context.test.bind(context);
  context.test = (...args) => {
    const subtest = start(...args);
    started.push(subtest);
    return subtest;
  };
  return started;
}

function withCluster(body, { flags: further = [], like } = {}) {
  const flags = withLike(further, like);
  // The function declares no parameter, because Jest would then wait for a callback.
  return async (...args) => {
    const name = testName(args[0]);
    const cluster = await take(flags);
    const subtests = collectSubtests(args[0]);
    try {
      await body(cluster, ...args);
      for (const subtest of subtests) await subtest;
      if (!cluster.closed) await cluster.check(); // close has its own check
    } catch (thrown) {
      if (thrown instanceof UnsupportedError) return skip(args[0], thrown.message);
      if (thrown?.code === 'VITEST_PENDING') throw thrown; // the test has skipped itself
      throw withTimeline(thrown, await cluster.timeline(name).catch(err => `There is no timeline: ${err.message}`));
    } finally {
      if (!cluster.closed) await giveBack(flags, cluster);
    }
  };
}

module.exports = { withCluster };
