import { expect, it } from '@jest/globals';
import type { CommandBody } from './command.js';
import { encodeCommand } from './command-codec.js';
import { keyFromText } from './key-range.js';
import { MetaState } from './kv-state-machine.js';

const HOUR_MS = 3_600_000;
const body: CommandBody = {
  kind: 'transact',
  when: [],
  then: [{ op: 'put', key: keyFromText('a'), value: Buffer.from('v'), lease: undefined, returns: 'nothing' }],
  otherwise: [],
};

/** A replica that can be restarted from its records. */
class Replica {
  readonly #records = new Map<string, Buffer>();
  state = new MetaState(this.#sink);
  index = 0;

  get #sink() {
    return {
      put: (key: string, record: Buffer) => void this.#records.set(key, Buffer.from(record)),
      delete: (key: string) => void this.#records.delete(key),
    };
  }

  apply(client: string, sequence: number, { timeMs = 5, settledBelow = 0, attempt = 1 } = {}) {
    const identity = { client, sequence, settledBelow, attempt };
    return this.state.apply(encodeCommand({ timeMs, identity, body }), ++this.index);
  }

  restart(): void {
    const { header } = this.state;
    this.state = new MetaState(this.#sink);
    this.state.loadHeader(header);
    for (const key of [...this.#records.keys()].sort()) this.state.loadRecord(key, this.#records.get(key) as Buffer); // just listed
    Array.from(this.state.versions.indexLoaded());
    this.state.finishLoading(header);
  }
}

it('a restarted replica expires the same clients as one that kept running', () => {
  const [steady, restarted] = [new Replica(), new Replica()];
  for (const replica of [steady, restarted]) {
    replica.apply('z-idle', 1, { timeMs: 1 });
    replica.apply('a-busy', 1, { timeMs: HOUR_MS });
  }
  restarted.restart();
  for (const replica of [steady, restarted]) replica.apply('a-busy', 2, { timeMs: HOUR_MS + 10 });
  expect(restarted.state.requests.clients).toBe(steady.state.requests.clients);
  expect(restarted.state.digest).toEqual(steady.state.digest);
  // Both replicas decide alike about a retried request.
  expect(restarted.apply('z-idle', 1)).toEqual(steady.apply('z-idle', 1));
});

it('a late duplicate of a settled request is also rejected after a restart', () => {
  const replica = new Replica();
  replica.apply('c', 1);
  replica.apply('c', 2, { settledBelow: 2 });
  const { revision } = replica.state.versions;
  replica.restart();
  expect(replica.apply('c', 1)).toMatchObject({ code: 'FORGOTTEN' });
  expect(replica.state.versions.revision).toBe(revision);
});

it('the time of the state does not decrease if a new leader has an earlier clock', () => {
  const replica = new Replica();
  replica.apply('c', 1, { timeMs: 1000 });
  replica.apply('c', 2, { timeMs: 10 });
  expect(replica.state.timeMs).toBe(1000);
});
