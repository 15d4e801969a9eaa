'use strict';
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const http = require('node:http');
const readline = require('node:readline');
const { json } = require('node:stream/consumers');
const { Verbs } = require('./verbs');

class UpkeepError extends Error {
  name = 'UpkeepError';
}

class UnsupportedError extends UpkeepError {
  name = 'UnsupportedError';
}

// withLike adds the flag for the option like.
const withLike = (flags, like) => (like ? [`--like=${like}`, ...flags] : flags);

// program returns the path of upkeep, or its name if it has to be in PATH.
function program() {
  if (process.env.UPKEEP) return process.env.UPKEEP;
  const file = process.platform === 'win32' ? 'upkeep.exe' : 'upkeep';
  try {
    return require.resolve(`@upkeep-kv/testing-${process.platform}-${process.arch}/${file}`);
  } catch {
    return file;
  }
}

// clientName returns the name or an endpoint of a client.
function clientName(client) {
  const found = [client.endpoints ?? client].flat()[0];
  if (typeof found !== 'string') throw new TypeError('a client is a name, a list of endpoints, or an object with the property endpoints');
  return found;
}

const target = (client = {}) => (client.endpoints || Array.isArray(client) || typeof client === 'string' ? { client: clientName(client) } : { owner: client.owner });

class Cluster extends Verbs {
  #child;
  #control;
  #closed = false;

  static async start(flags = [], { like } = {}) {
    const command = program();
    const child = spawn(command, ['local', '--virtual', '--json', '--end-with-parent', ...withLike(flags, like)], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const line = await new Promise((resolve, reject) => {
      readline.createInterface({ input: child.stdout }).once('line', resolve);
      child.once('error', err => reject(new UpkeepError(`${command} does not start (${err.code}); `
        + `install @upkeep-kv/testing-${process.platform}-${process.arch}, add upkeep to PATH, or set UPKEEP to its path`)));
      child.once('close', status => reject(new UpkeepError(`${command} has ended with status ${status}; the reason is on standard error`)));
    });
    // The cluster ends with this process, and must not keep it running.
    child.stdout.destroy();
    child.stdin.unref();
    child.unref();
    return new Cluster(child, JSON.parse(line));
  }

  constructor(child, addresses) {
    super();
    this.#child = child;
    this.#control = addresses.control;
    this.sharedEndpoints = addresses.endpoints;
    this.tls = addresses.tls;
  }

  /** @param {{ check?: boolean }} [options] */
  async close({ check = true } = {}) {
    const mustCheck = check && !this.#closed;
    this.#closed = true;
    this.#child.ref();
    const exited = this.#child.exitCode === null && this.#child.signalCode === null && once(this.#child, 'exit');
    try {
      if (mustCheck) await this.send('check/after-cleanup');
    } finally {
      this.#child.stdin.destroy();
      await exited;
    }
  }

  /** @returns {boolean} */
  get closed() { return this.#closed; }

  async client(name, options) { return (await this.send('client', { ...options, name })).split(','); }
  async crash(client) { return this.send('crash', target(client)); }
  async isolate(client) { return this.send('isolate', target(client)); }
  async disconnect(client) { return this.send('disconnect', target(client)); }
  async status() { return { time: new Date().toISOString(), speed: 1, ...await this.#request('GET', '/status') }; } // processes have no clock

  async send(verb, values = {}) {
    const query = new URLSearchParams();
    for (const [name, value] of Object.entries(values)) {
      if (value !== undefined) query.set(name, name === 'by' && typeof value === 'number' ? `${value}ms` : value);
    }
    return (await this.#request('POST', `/${verb}?${query}`)).message;
  }

  // Tests often replace fetch, so this method uses the module http.
  async #request(method, path) {
    let response, answer;
    try {
      [response] = await once(http.request(this.#control + path, { method, agent: false }).end(), 'response');
      answer = await json(response);
    } catch (err) {
      throw new UpkeepError(`the cluster does not answer: ${err.message}`);
    }
    if (response.statusCode === 501) throw new UnsupportedError(answer.error);
    if (answer.error) throw new UpkeepError(answer.error);
    return answer;
  }
}

module.exports = { Cluster, UnsupportedError, UpkeepError, withLike };
