'use strict';
const { once } = require('node:events');
const { Etcd3, isRecoverableError } = require('etcd3');

const ttl = 10; // seconds after which the others take over from a worker that has crashed
const attempts = 20;

// repeat calls request until a member answers. It must be safe to repeat the request.
async function repeat(request) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await request();
    } catch (err) {
      if (attempt === attempts || !isRecoverableError(err)) throw err;
    }
  }
}

// Worker is a worker of a job queue. One of the workers leads, and each job is claimed by one worker at a time.
class Worker {
  static async start(endpoints) {
    const worker = new Worker();
    worker.endpoints = endpoints;
    worker.client = new Etcd3({ hosts: endpoints });
    worker.lease = worker.client.lease(ttl); // the client renews it
    [worker.id] = await Promise.all([worker.lease.grant(), once(worker.lease, 'keepaliveSucceeded')]);
    await repeat(() => worker.client.put(`election/${worker.id}`).value('').lease(worker.id).exec());
    return worker;
  }

  close() {
    this.lease.release();
    this.client.close();
  }

  async #names(prefix) {
    const keys = await repeat(() => this.client.getAll().prefix(prefix).sort('Create', 'Ascend').keys());
    return keys.map(key => key.slice(prefix.length));
  }

  // leads reports whether this worker has the oldest key in the election.
  async leads() { return (await this.#names('election/'))[0] === this.id; }

  // jobs returns the jobs that are not finished, oldest first.
  jobs() { return this.#names('jobs/'); }

  // submit adds a job, unless it was added before.
  submit(job) {
    const { client } = this;
    return repeat(() => client.if(`submitted/${job}`, 'Create', '==', 0).then(client.put(`submitted/${job}`), client.put(`jobs/${job}`)).commit());
  }

  // claim returns a job that no other worker has claimed, or null.
  async claim() {
    const { client, id } = this;
    for (const job of await this.jobs()) {
      const claim = `claims/${job}`;
      const result = await repeat(() => client.if(claim, 'Create', '==', 0).then(client.put(claim).value(id).lease(id)).else(client.get(claim)).commit());
      // If the answer to an earlier attempt was lost, the claim already belongs to this worker.
      if (result.succeeded || result.responses[0].response_range.kvs[0].lease === id) return job;
    }
    return null;
  }

  // finish removes a job, unless this worker has lost its claim.
  finish(job) {
    const { client, id } = this;
    return repeat(() => client.if(`claims/${job}`, 'Value', '==', id).then(client.delete().key(`claims/${job}`), client.delete().key(`jobs/${job}`)).commit());
  }
}

module.exports = { Worker };
