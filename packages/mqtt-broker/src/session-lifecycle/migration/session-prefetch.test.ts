import { expect, it } from '@jest/globals';
import type { SessionRecord } from '../../session/session-record.js';
import type { StoredSession } from '../../session/session-store.js';
import { SessionPrefetch } from './session-prefetch.js';

const DEAD = { broker: 1, since: 1 };

/** Builds a session with only the record fields that matter here. */
function session(clientId: string, changes: Partial<SessionRecord> = {}): StoredSession {
  const record = { beginnings: [0], holder: DEAD, ...changes } as SessionRecord;
  return { clientId, record, subscriptions: [], revision: 7, subscriptionsAre: 'apart' };
}

it('Only sessions that are not adopted yet and whose cursors need no correction are prefetched', async () => {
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
  const deps = { store: { readMany: async () => all }, cursors: { peekAll }, consumerOf: (id: string) => `of ${id}` };
  const prepared = new SessionPrefetch(deps, ({ record: { holder } }) => holder === DEAD);
  const clientIds = all.map(({ clientId }) => clientId);
  prepared.expect(clientIds);
  const taken = await Promise.all(clientIds.map((clientId) => prepared.take(clientId)));
  expect(asked).toEqual(['of reader', 'of beyond']); // one batched read
  expect(taken.map((one) => one?.places)).toEqual([[4], [], undefined, undefined]);
  expect(await prepared.take('reader')).toBeUndefined(); // returned only once
});
