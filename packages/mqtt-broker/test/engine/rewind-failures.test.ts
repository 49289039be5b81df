// A rewind across open QoS 2 handshakes, crashes, migrations and failed writes.

import { describe, expect, it, jest } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
import { StorageError } from '@robustmq/storage-adapter';
import { numbered, useRewind } from '../support/rewind-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

const ALL = numbered(0, 50);
const duplicatesOf = ({ received }: ScriptedClient) => received.filter(({ dup }) => dup);

describe.each([1, 3])('A rewind on %i broker(s)', (brokers) => {
  const run = useRewind(brokers);

  /** The client has all 50 messages. 47 lacks its PUBREC, 48 its PUBCOMP, and the cursor cannot pass 49. */
  async function leaveHandshakesOpen(): Promise<ScriptedClient> {
    const first = await run.subscribe(['orders/#'], 2);
    await run.publish(numbered(0, 47));
    await run.drain(first);
    await run.cluster.pass(60_000); // commits cursors, writes a checkpoint and raises the low watermark
    const client = await run.connect({ acks: 'manual' });
    await run.publish(numbered(47, 50));
    const [, withoutPubcomp = 0, complete = 0] = client.received.map(({ packetId }) => packetId);
    for (const packetId of [withoutPubcomp, complete]) client.link.onPubrec(packetId, 0);
    await run.cluster.pass(20);
    client.link.onPubcomp(complete, 0);
    await run.cluster.pass(1000);
    expect([client.payloads, run.heldIds.size]).toEqual([['47', '48', '49'], 1]);
    return client;
  }

  const AFTERWARDS: Readonly<Record<string, () => unknown>> = {
    'nothing else happens': () => {},
    'the broker is killed': () => run.kill(),
    'the broker is killed after its next checkpoint and trim': async () => {
      await run.cluster.pass(60_000);
      await run.kill();
    },
    'the broker restarts gracefully': async () => {
      await run.cluster.stop(run.home);
      run.brokers[0] = await run.cluster.start(1);
    },
    'the session moves': () => run.move(),
    'the session moves and its new broker is killed': async () => {
      run.move();
      const brief = await run.connect({ acks: 'manual', receiveMaximum: 1 }); // the open handshakes fill its window
      expect(brief.payloads).toEqual([]);
      await run.kill();
    },
  };

  it.each(Object.keys(AFTERWARDS))('delivers all QoS 2 messages once if %s', async (afterwards) => {
    await leaveHandshakesOpen();
    expect(await run.rewind()).toMatchObject({ outcome: 'rewound', messages: 50 });
    await AFTERWARDS[afterwards]?.();
    const again = await run.connect();
    expect([again.payloads, duplicatesOf(again), run.heldIds.size]).toEqual([ALL, [], 0]);
    await run.kill();
    expect((await run.connect()).payloads).toEqual([]);
  });

  it('sets no DUP at QoS 1 after a crash before or after it', async () => {
    await run.subscribe(['orders/#']);
    await run.publish(ALL);
    await run.kill();
    await run.connect();
    await run.rewind();
    const again = await run.connect({ acks: 'manual' });
    await run.rewind();
    await run.kill();
    const last = await run.connect();
    expect([again.payloads, last.payloads, duplicatesOf(again), duplicatesOf(last)]).toEqual([ALL, ALL, [], []]);
  });

  it('is not undone by late acknowledgements', async () => {
    const client = await leaveHandshakesOpen();
    await run.rewind();
    const again = await run.connect({ acks: 'manual', receiveMaximum: 1 });
    const [withoutPubrec = 0, withoutPubcomp = 0] = client.received.map(({ packetId }) => packetId);
    for (const { link } of [client, again]) {
      link.onPubrec(withoutPubrec, 0);
      for (const packetId of [withoutPubrec, withoutPubcomp]) link.onPubcomp(packetId, 0);
    }
    await run.cluster.pass(1000);
    await run.kill();
    expect([...again.payloads, ...(await run.connect()).payloads]).toEqual(ALL);
  });

  /** Kills the broker when the rewind is about to make its nth write. Returns false if it makes fewer. */
  async function killBeforeWrite(nth: number): Promise<boolean> {
    const { storage, meta, engine } = run.home;
    let left = nth;
    let onReached = () => {};
    const reached = new Promise<boolean>((resolve) => {
      onReached = () => resolve(true);
    });
    const counted = <Given extends unknown[], Result>(write: (...given: Given) => Promise<Result>) => {
      return (...given: Given) => {
        if (--left > 0) return write(...given);
        onReached();
        return new Promise<Result>(() => {});
      };
    };
    storage.append = counted(storage.append.bind(storage));
    storage.commitOffsets = counted(storage.commitOffsets.bind(storage));
    meta.transact = counted(meta.transact);
    const rewound = engine.admin.rewindClient('billing', { from: 'earliest' }).then(() => false);
    const isInterrupted = await run.cluster.during(Promise.race([reached, rewound]), 1);
    await run.kill();
    return isInterrupted;
  }

  // The record, the wait for the session log, the low watermark, the cursors, the snapshot and the record again.
  it.each([1, 2, 3, 4, 5, 6, 7])('happens completely or not at all if the broker dies before write %i', async (nth) => {
    await leaveHandshakesOpen();
    expect(await killBeforeWrite(nth)).toBe(nth <= (brokers === 1 ? 5 : 6));
    const again = await run.connect();
    expect([again.payloads, duplicatesOf(again)]).toEqual([nth === 1 ? [] : ALL, []]);
    await run.kill();
    expect((await run.connect()).payloads).toEqual([]);
  });

  it('admits the client only once the cursors are committed', async () => {
    await leaveHandshakesOpen();
    const failure = new StorageError('UNAVAILABLE', 'failure injected by a test');
    const commit = jest.spyOn(run.home.storage, 'commitOffsets').mockRejectedValue(failure);
    expect(await run.rewind()).toMatchObject({ outcome: 'rewound' });
    await expect(run.connect()).rejects.toThrow('could not be committed');
    commit.mockRestore();
    run.move();
    expect((await run.connect()).payloads).toEqual(ALL);
  });

  it('is confirmed without waiting for slow storage, but its client waits', async () => {
    await leaveHandshakesOpen();
    const { storage } = run.home;
    const commitOffsets = storage.commitOffsets.bind(storage);
    const confirmed = run.home.engine.admin.rewindClient('billing', { from: 'earliest' });
    jest.spyOn(storage, 'commitOffsets').mockImplementation(async (...given) => {
      await confirmed;
      await pause(run.cluster.clock, 500);
      return commitOffsets(...given);
    });
    expect(await run.cluster.during(confirmed)).toMatchObject({ outcome: 'rewound' });
    expect((await run.connect()).payloads).toEqual(ALL);
  });

  it.each(['refused', 'lost'] as const)('changes nothing if its metadata write is %s', async (answers) => {
    await leaveHandshakesOpen();
    run.home.meta.answers = answers;
    await expect(run.rewind()).rejects.toThrow('failure injected by a test');
    run.home.meta.answers = 'given';
    expect((await run.connect()).payloads).toEqual([]);
    await run.kill();
    expect((await run.connect()).payloads).toEqual([]);
  });

  it('is refused if the session leaves while its messages are counted', async () => {
    await run.subscribe(['orders/#']);
    await run.publish(ALL);
    const { storage, engine } = run.home;
    const describeShard = storage.describeShard.bind(storage);
    let onLeft = () => {};
    const left = new Promise<void>((resolve) => {
      onLeft = resolve;
    });
    jest.spyOn(storage, 'describeShard').mockImplementationOnce((id) => left.then(() => describeShard(id)));
    const rewinding = engine.admin.rewindClient('billing', { from: 'earliest' });
    run.move();
    await run.connect({ cleanStart: brokers === 1 });
    onLeft();
    expect(await run.cluster.during(rewinding, 1)).toMatchObject({ outcome: 'refused', reason: 'busy' });
  });

  it('either happens or is refused if the client connects meanwhile', async () => {
    await run.subscribe(['orders/#'], 2);
    await run.publish(ALL);
    const rewinding = run.rewind();
    run.move();
    const racing = await run.connect();
    const { outcome } = await rewinding;
    const payloads = [...racing.payloads, ...(await run.connect()).payloads];
    expect(payloads).toEqual(outcome === 'rewound' ? ALL : []);
  });
});
