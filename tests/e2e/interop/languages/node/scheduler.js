'use strict';
const { EventEmitter, once } = require('node:events');

// Scheduler runs on several machines, of which one at a time leads.
class Scheduler {
  constructor(client, name) {
    this.client = client;
    this.name = name;
  }

  // lead tries to become the leader, and reports whether this instance leads.
  async lead() {
    const lease = this.client.lease(15); // seconds; the client renews it
    const renewed = once(lease, 'keepaliveSucceeded');
    const result = await this.client
      .if('scheduler/leader', 'Create', '==', 0)
      .then(this.client.put('scheduler/leader').value(this.name).lease(await lease.grant()))
      .commit();
    if (result.succeeded) {
      this.lease = lease;
      await renewed;
      return true;
    }
    await lease.revoke();
    return (await this.client.get('scheduler/leader').string()) === this.name;
  }

  // crash stops the renewal of the lease, as the end of the process would.
  crash() {
    this.lease.release();
  }
}

// Setting follows the value of a key. It emits 'change' with each new value.
class Setting extends EventEmitter {
  constructor(client, key) {
    super();
    this.client = client;
    this.key = key;
  }

  // follow begins after a revision. If the history since then has been compacted, it continues with the current value.
  follow(revision) {
    // Unlike create(), watcher() returns before the first response, so that no error is missed.
    this.watcher = this.client.watch().key(this.key).startRevision(revision + 1).watcher();
    this.watcher.on('put', kv => this.emit('change', kv.value.toString()));
    this.watcher.on('error', async () => {
      const { header, kvs } = await this.client.get(this.key).exec();
      this.follow(Number(header.revision));
      if (kvs.length > 0) this.emit('change', kvs[0].value.toString());
    });
  }
}

module.exports = { Scheduler, Setting };
