import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { campaign, type Leadership, MetaError, observeLeader } from '../src/client/index.js';
import { createMemoryMeta } from '../src/testing/index.js';

const TTL_MS = 3_000;

function election() {
  const clock = new ManualClock();
  const meta = createMemoryMeta({ clock });
  const leaders = new Map<string, Leadership>();
  const candidate = (name: string, signal = new AbortController().signal) => {
    const client = meta.connect();
    const elected = campaign(client, { key: 'leader', value: Buffer.from(name), ttlMs: TTL_MS, signal }, { clock });
    elected.then(
      (leadership) => leaders.set(name, leadership),
      () => {},
    );
    return { client, elected };
  };
  const leading = () => [...leaders].filter(([, { signal }]) => !signal.aborted).map(([name]) => name);
  return { clock, meta, candidate, leading };
}

it('elects one of two candidates, and the other with a higher token when the leader resigns', async () => {
  const { clock, meta, candidate, leading } = election();
  const [ann, bob] = [candidate('ann'), candidate('bob')];
  for (let i = 0; i < 10; i++) await clock.advanceAndSettle(TTL_MS / 3);
  expect(leading()).toEqual(['ann']);
  const first = await ann.elected;
  await first.resign();
  expect((await bob.elected).token).toBeGreaterThan(first.token);
  expect(leading()).toEqual(['bob']);
  expect((await meta.get('leader'))?.value.toString()).toBe('bob');
});

it('a leader that cannot renew its lease steps down before its successor is elected', async () => {
  const { clock, candidate, leading } = election();
  const ann = candidate('ann');
  await ann.elected;
  candidate('bob');
  jest.spyOn(ann.client, 'keepLeaseAlive').mockRejectedValue(new MetaError('UNAVAILABLE', 'partitioned'));
  for (let ms = 0; ms < 2 * TTL_MS; ms += 100) {
    await clock.advanceAndSettle(100);
    expect(leading().length).toBeLessThan(2);
  }
  expect(leading()).toEqual(['bob']);
});

it('a leader steps down if its key is deleted', async () => {
  const { clock, meta, candidate, leading } = election();
  await candidate('ann').elected;
  await meta.delete({ key: 'leader' });
  await clock.advanceAndSettle(1);
  expect(leading()).toEqual([]);
});

it('releases a key whose creation had an unknown outcome, and campaigns again', async () => {
  const { clock, candidate, leading } = election();
  const { client } = candidate('ann');
  const transact = client.transact.bind(client);
  jest.spyOn(client, 'transact').mockImplementationOnce(async (transaction) => {
    await transact(transaction);
    throw new MetaError('OUTCOME_UNKNOWN', 'the response was lost');
  });
  await clock.advanceAndSettle(1);
  expect(leading()).toEqual([]);
  await clock.advanceAndSettle(1_000);
  expect(leading()).toEqual(['ann']);
});

it('rejects if the signal aborts or the client closes while it waits', async () => {
  const { clock, candidate } = election();
  await candidate('ann').elected;
  const abort = new AbortController();
  const [bob, eve] = [candidate('bob', abort.signal), candidate('eve')];
  await clock.advanceAndSettle(1);
  abort.abort(new Error('shutting down'));
  await expect(bob.elected).rejects.toThrow('shutting down');
  await eve.client.close();
  await expect(eve.elected).rejects.toMatchObject({ code: 'CLOSED' });
});

it('reports each leader and each vacancy to an observer, and the current leader to a late one', async () => {
  const { meta, candidate } = election();
  const observer = observeLeader(meta, { key: 'leader' });
  expect(await observer.next()).toEqual({ done: false, value: undefined });
  const ann = await candidate('ann').elected;
  await meta.put('leaderboard', 'unrelated');
  await ann.resign();
  const bob = { value: Buffer.from('bob'), token: (await candidate('bob').elected).token };
  for (const value of [{ value: Buffer.from('ann'), token: ann.token }, undefined, bob])
    expect(await observer.next()).toEqual({ done: false, value });
  expect((await observeLeader(meta, { key: 'leader' }).next()).value).toEqual(bob);
});

it('a leader whose watch falls behind the history stays the leader, and still notices a deletion', async () => {
  const { clock, meta, leading, candidate } = election();
  const ann = candidate('ann');
  const { watch } = ann.client;
  jest.spyOn(ann.client, 'watch').mockImplementationOnce(async function* (...args) {
    for (let i = 0; i < 3; i++) await meta.put('other', 'new');
    await meta.compact();
    yield* watch.apply(ann.client, args);
  });
  await ann.elected;
  await clock.advanceAndSettle(1);
  expect(leading()).toEqual(['ann']);
  await meta.delete('leader');
  await clock.advanceAndSettle(1);
  expect(leading()).toEqual([]);
});
