// What every implementation of Backlog must do.
// [alone: inspects one broker's readers]

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { at } from '@robustmq/stdx/at';
import { ALL, type Backlog, type Owed } from '../../src/operations/backlog/backlog.js';
import { PacketType } from '../../src/protocol/packets.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import type { QueueOptions } from '../../src/sessions/routing/share-group-policy.js';
import { decodeRecord } from '../../src/storage/log/message-inspection.js';
import { TestBroker } from '../../src/testing/test-broker.js';

interface Reader {
  readonly title: string;
  readonly kind: Backlog['kind'];
  readonly filter: string;
  /** What its client does while the messages are published. Default: it is offline. */
  readonly client?: 'receives' | 'rejects';
  readonly policy?: QueueOptions;
}

const GROUP = '$share/g/jobs/own';
const RETRIES: QueueOptions = { filter: 'jobs/own', strategy: 'hash_topic', deliveriesMax: 3, retryDelayMs: 20_000 };
const READERS: readonly Reader[] = [
  { title: 'an offline session', kind: 'session', filter: 'jobs/own' },
  { title: 'a session with messages in flight', kind: 'session', filter: 'jobs/own', client: 'receives' },
  { title: 'a replay', kind: 'replay', filter: '$replay/earliest/jobs/own' },
  { title: 'a share group', kind: 'group', filter: GROUP },
  { title: 'a queue with jobs behind a retry', kind: 'queue', filter: GROUP, client: 'rejects', policy: RETRIES },
  { title: 'dead letters', kind: 'deadLetters', filter: GROUP, client: 'rejects', policy: { deliveriesMax: 1 } },
];
const PAYLOADS = ['0', '1', '2', '3', '4'];

let test: TestBroker;

const connect = (receiveMaximum: number) =>
  test.connect({
    clientId: 'c',
    cleanStart: false,
    keepAlive: 0,
    properties: { sessionExpiryInterval: 3600, receiveMaximum },
  });

/** Reads the owed messages, in log order. */
async function read({ portions }: Owed): Promise<{ shard: number; offset: number; payload: string }[]> {
  const found = [];
  for (const { shard, ranges, includes } of portions)
    for (const { from, to } of ranges) {
      const id = at(test.running.admin.backlogs().shardIds, shard);
      const { records } = await test.storage.read(id, { from, maxRecords: to - from });
      for (const { offset, message } of records.map(decodeRecord))
        if (message && includes?.(message, { shard, offset }) !== false)
          found.push({ shard, offset, payload: String(message.payload) });
    }
  return found.sort((a, b) => a.offset - b.offset);
}

const payloadsOf = async (owed: Owed) => (await read(owed)).map(({ payload }) => payload);

describe.each(READERS)('The backlog of $title', ({ kind, filter, client: behavior, policy }) => {
  const name = filter === GROUP ? GROUP : 'c';
  const backlog = () =>
    at(
      test.running.admin.backlogs().backlogs.filter((one) => one.kind === kind && one.name === name),
      0,
    );
  const firstOnes = async (count: number) => {
    const { shard, offset } = at(await read(backlog().owed(ALL)), count);
    const offsets = test.running.admin.backlogs().shardIds.map((_, other) => (other === shard ? offset : 0));
    return { kind: 'below', offsets, shard, offset } as const;
  };

  beforeEach(async () => {
    test = await TestBroker.start({ engine: { streams: ['jobs jobs/#'], queues: policy ? { g: policy } : {} } });
    const client = await connect(3);
    await client.subscribe(filter, { qos: 1 });
    if (behavior === undefined) client.disconnect();
    await test.idle();
    for (const payload of PAYLOADS) {
      for (const topicName of ['jobs/own', 'jobs/other'])
        await test.broker.publish({ topicName, payload: Buffer.from(payload), qos: 1 });
      await test.idle();
      for (const packet of behavior === 'rejects' ? client.take() : [])
        if (packet.type === 'publish') client.ack(PacketType.puback, packet.packetId, ReasonCode.unspecifiedError);
    }
    if (behavior !== undefined) client.disconnect();
    for (let second = 0; second < 7; second++) await test.advance('1s');
  });

  afterEach(() => test.close());

  it('owes each of its messages once, and none below lowest()', async () => {
    const messages = await read(backlog().owed(ALL));
    expect(messages.map(({ payload }) => payload)).toEqual(PAYLOADS);
    for (const { shard, offset } of messages) expect(backlog().lowest()[shard]).toBeLessThanOrEqual(offset);
  });

  it.each([0, 2, 4])('drops the first %i messages as previewed, and only once', async (count) => {
    const selection = await firstOnes(count);
    const preview = backlog().owed(selection);
    expect(await payloadsOf(backlog().drop(selection))).toEqual(PAYLOADS.slice(0, count));
    expect(await payloadsOf(preview)).toEqual(PAYLOADS.slice(0, count));
    expect(backlog().drop(selection).portions).toEqual([]);
    expect(backlog().lowest()[selection.shard]).toBe(selection.offset);
    expect(await payloadsOf(backlog().drop(ALL))).toEqual(PAYLOADS.slice(count));
    expect(backlog().owed(ALL).portions).toEqual([]);
  });

  it('selects the unsent messages of a subscription, unless they belong to a group', async () => {
    const of = (topicFilter: string) =>
      payloadsOf(backlog().owed({ kind: 'subscriptions', topicFilters: [topicFilter] }));
    expect(await of('jobs/other')).toEqual([]);
    expect(await of(filter)).toEqual(filter === GROUP ? [] : PAYLOADS.slice(behavior === 'receives' ? 3 : 0));
  });

  it('records what retention deletes once, and delivers the rest', async () => {
    const { shard, offset } = await firstOnes(1);
    await test.storage.trim(
      at(test.running.admin.backlogs().shardIds, shard),
      kind === 'deadLetters' ? offset : offset - 1,
    );
    for (let second = 0; second < 12; second++) await test.advance('1s');
    if (kind === 'deadLetters') await test.broker.admin.shareGroups.resend(GROUP);
    const client = await connect(1);
    for (const expected of PAYLOADS.slice(1)) {
      const { payload, packetId } = await client.receive('publish');
      expect(String(payload)).toBe(expected);
      client.puback(packetId);
    }
    const cause = kind === 'deadLetters' ? 'deadLetterDeleted' : 'retention';
    expect(test.broker.stats.messagesDiscarded).toMatchObject({ [cause]: 1 });
  });
});
