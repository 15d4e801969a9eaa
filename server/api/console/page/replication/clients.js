// Adds the clients to a recording. The members report when a request arrives and when its entry is applied. From this, Clients derives the way of
// the request to the member, and that of the answer back.

// These requests come from clients only. The members themselves send other ones, too, for example to revoke an expired lease.
const kinds = new Set(["Put", "DeleteRange", "Txn", "LeaseGrant"]);
const isRequest = (event) => event.kind === "propose" && event.kinds?.length > 0 && event.kinds.every((kind) => kinds.has(kind));

const usual = 20; // ms; the time of a message if the members' messages take none
const quiet = 200; // ms

export const client = -1; // the sender of requests, in the place of the number of a member

export class Clients {
  last = 0; // the number of the newest event of the members
  #events = 0; // the number of events so far, with those of the clients
  #messages = 0;
  #shift = 0; // ms; the recording is longer than the one of the members, because its requests take time
  #latest = -Infinity; // when the latest request arrived
  #open = new Map(); // requests without an answer, by ID: { id, member, text, index, isLost }, where index is that of the entry
  #answers = []; // on their way to the client: { message, due }

  // continues reports whether an answer of `GET recording` follows the previous one without a gap. Otherwise the answer begins with the state of
  // all members, and needs a new recording.
  continues({ events = [] }) { return !events.length || events[0].n <= this.last + 1; }

  // extend returns an answer of `GET recording` with further events: requests and their answers, which are messages with negative numbers.
  extend({ events = [], time, delay, ...rest }) {
    const all = [], add = (event) => { all.push({ ...event, n: ++this.#events }); };
    const arrive = (until) => {
      while (this.#answers[0]?.due <= until) add({ kind: "receive", at: this.#answers[0].due, message: this.#answers.shift().message });
    };
    const send = (event) => add({ kind: "send", message: -++this.#messages, term: 0, ...event });
    const travel = delay || usual;
    for (const original of events) {
      if (original.n <= this.last) continue;
      this.last = original.n;
      const event = { ...original, at: original.at + this.#shift };
      arrive(event.at);
      if (isRequest(event)) {
        // Time stands still for the members while the request travels. Under load, this would take too long.
        const takes = event.at - this.#latest > quiet ? travel : 0;
        send({ at: event.at, due: event.at + takes, type: "request", from: client, to: event.member, id: event.id, text: event.text });
        this.#shift += takes;
        event.at += takes;
        arrive(event.at);
        add({ kind: "receive", at: event.at, message: -this.#messages });
        this.#latest = event.at;
        this.#open.set(event.id, { id: event.id, member: event.member, text: event.text });
      }
      if (event.due) event.due += this.#shift;
      add(event);
      for (const { id, text, index, isLost } of this.#ended(event)) {
        this.#open.delete(id);
        if (isLost) add({ kind: "unanswered", at: event.at, id, text });
        else {
          send({ at: event.at, due: event.at + travel, type: "answer", from: event.member, to: client, id, text, index });
          this.#answers.push({ message: -this.#messages, due: event.at + travel });
        }
      }
    }
    arrive(time + this.#shift);
    return { ...rest, events: all, time: time + this.#shift, delay };
  }

  // ended returns the requests that an event ends. isLost is set for those that get no answer.
  #ended(event) {
    const open = [...this.#open.values()].filter((r) => r.member === event.member);
    switch (event.kind) {
      case "end": return open.map((r) => ({ ...r, isLost: true }));
      case "append":
        for (const r of open) {
          const entry = event.entries.find((e) => e.ids.includes(r.id));
          if (entry) r.index = entry.index;
          else if (r.index >= event.entries[0]?.index) r.isLost = true; // another leader's entries have replaced it
        }
        return open.filter((r) => r.isLost);
      case "apply": return open.filter((r) => r.index <= event.index);
    }
    return [];
  }
}
