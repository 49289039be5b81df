import { expect, it } from '@jest/globals';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nextTurn } from '@robustmq/stdx/pause';
import type { SessionRecord } from '../../../sessions/state/session-record.js';
import type { StoredSession } from '../../../sessions/state/session-store.js';
import { OrphanSessionReader } from './orphan-session-reader.js';

const DEAD = { broker: 1, since: 1 };

/** Builds a session with only the record fields that matter here. */
function session(clientId: string, changes: Partial<SessionRecord> = {}): StoredSession {
  const record = { beginnings: [0], holder: DEAD, ...changes } as SessionRecord;
  return { clientId, record, subscriptions: [], revision: 7, hasInlineSubscriptions: false };
}

it('Only sessions that are not adopted yet and whose cursors need no correction are returned', async () => {
  const all = [
    session('reader'),
    session('will', { beginnings: [] }),
    session('taken', { holder: { broker: 2, since: 5 } }),
    session('beyond'),
  ];
  const asked: string[] = [];
  const peekAll = async (consumers: readonly { readonly consumer: string }[]) => {
    asked.push(...consumers.map(({ consumer }) => consumer));
    return consumers.map(({ consumer }) => (consumer === 'of beyond' ? undefined : [4]));
  };
  const deps = {
    clock,
    store: { readMany: async () => all },
    cursors: { peekAll },
    consumerOf: (id: string) => `of ${id}`,
  };
  const reader = new OrphanSessionReader(deps, ({ record: { holder } }) => holder === DEAD);
  const clientIds = all.map(({ clientId }) => clientId);
  const taken = await Promise.all(clientIds.map((clientId) => reader.read(clientId)));
  expect(asked).toEqual(['of reader', 'of beyond']); // one batched read
  expect(taken.map((one) => one?.cursors)).toEqual([[4], [], undefined, undefined]);
});

it('Only requested sessions are read, in one bounded batch at a time, also after a failed batch', async () => {
  const sizes: number[] = [];
  let failFirst = (_: Error) => {};
  const readMany = async (clientIds: readonly string[]) => {
    if (sizes.push(clientIds.length) === 1) await new Promise((_, reject) => (failFirst = reject));
    return clientIds.map((clientId) => session(clientId, { beginnings: [] }));
  };
  const deps = { clock, store: { readMany }, cursors: { peekAll: async () => [] }, consumerOf: String };
  const reader = new OrphanSessionReader(deps, () => true);
  const first = reader.read('first');
  await until(() => sizes.length > 0, { step: () => nextTurn(clock) });
  const clientIds = Array.from({ length: 600 }, (_, i) => `device-${i}`);
  const others = [];
  for (const clientId of clientIds) {
    others.push(reader.read(clientId));
    await nextTurn(clock);
  }
  expect(sizes).toEqual([1]);

  failFirst(new Error('unavailable'));
  expect(await first).toBeUndefined();
  expect((await Promise.all(others)).map((one) => one?.stored.clientId)).toEqual(clientIds);
  expect(sizes).toEqual([1, 512, 88]);
});
