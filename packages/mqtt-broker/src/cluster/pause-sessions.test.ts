import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { decodeSessionRecord, encodeSessionRecord, type SessionRecord } from '../sessions/state/session-record.js';
import { sessionsPrefix } from '../storage/metadata/session-keys.js';
import { BROKER_KEYS, decodeInstance, encodeInstance } from './broker-list.js';
import { pauseSessions } from './pause-sessions.js';

const PAUSE_MS = 100_000;
const PAUSE = { fromMs: 10, toMs: 10 + PAUSE_MS };
const CONNECTED = { username: 'ü', born: 1, beginnings: [4], epoch: 2, expirySeconds: 600, will: undefined };

const willOf = (messageExpiryInterval?: number) => {
  const properties = messageExpiryInterval === undefined ? undefined : { messageExpiryInterval };
  const will = { topicName: 'w', payload: Buffer.from('gone'), qos: 1, retain: false, properties } as const;
  return { will, username: undefined, epoch: 2 };
};

async function paused(...records: Partial<SessionRecord>[]): Promise<SessionRecord[]> {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  for (const [at, record] of records.entries())
    await meta.put(sessionsPrefix() + at, encodeSessionRecord({ ...CONNECTED, offlineSinceMs: undefined, ...record }));
  await pauseSessions({ meta, sessions: meta }, PAUSE);
  const { kvs } = await meta.range({ prefix: sessionsPrefix() });
  return kvs.map(({ key, value }) => decodeSessionRecord(key, value).record);
}

it('moves the disconnect time of every offline session, and nothing else', async () => {
  const count = 250;
  const sessions = await paused(...Array(count).fill({ offlineSinceMs: 5 }));
  expect(sessions).toEqual(Array(count).fill({ ...CONNECTED, offlineSinceMs: 5 + PAUSE_MS }));
});

it('moves no time into the future if the clock of the backup was behind', async () => {
  expect(await paused({ offlineSinceMs: PAUSE.fromMs + 60_000 })).toMatchObject([{ offlineSinceMs: PAUSE.toMs }]);
});

it('leaves a connected client and its will unchanged', async () => {
  expect(await paused({ will: willOf(10) })).toEqual([{ ...CONNECTED, will: willOf(10) }]);
});

it('does not extend the Message Expiry Interval of a pending will', async () => {
  const sessions = await paused(
    ...[undefined, 130, 100].map((seconds) => ({ offlineSinceMs: 5, will: willOf(seconds) })),
    { lateWills: [willOf(100), willOf(101)] },
  );
  expect(sessions.map(({ will, lateWills }) => lateWills ?? will)).toEqual([
    willOf(),
    willOf(30),
    undefined,
    [willOf(1)],
  ]);
});

it('moves the time at which the clients of a failed broker were disconnected, and skips a corrupt record', async () => {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const life = { epoch: 7, node: 3, lostAtMs: 5, state: 'fenced' } as const;
  await meta.put(`${BROKER_KEYS.epochs}6`, Buffer.from('{'));
  await meta.put(`${BROKER_KEYS.epochs}7`, encodeInstance(life));
  await pauseSessions({ meta, sessions: meta }, PAUSE);
  const found = await meta.get(`${BROKER_KEYS.epochs}7`);
  expect(found && decodeInstance(7, found.value)).toEqual({ ...life, lostAtMs: 5 + PAUSE_MS });
});
