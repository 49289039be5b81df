// Pins the stored formats byte by byte. A change to these tests is a format change.

import { describe, expect, it } from '@jest/globals';
import fc from 'fast-check';
import { MqttError } from '../../protocol/errors.js';
import { topicShard } from '../../storage/log/topic-partitioner.js';
import { PacketIdState, PacketIdTable } from '../delivery/packet-id-table.js';
import { decodeSessionLogEntry, encodeSnapshotStart, encodeState, encodeStep } from './session-log-entry.js';
import { decodeSessionRecord, encodeSessionRecord, type SessionRecord, trailingHolderIn } from './session-record.js';
import { decodeSubscription, encodeSubscription } from './subscription-record.js';

const at = fc.record({ shard: fc.nat(1023), offset: fc.nat(2 ** 40) });
const clientId = fc.string({ unit: 'grapheme', maxLength: 30 });
const packetId = fc.integer({ min: 1, max: 65_535 });

/** Converts offsets to objects, because they have two representations. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (key, field) => (key === 'since' || key === 'until' ? Object.fromEntries(field) : field)),
  );

describe('the shard of a topic', () => {
  it('is FNV-1a of its UTF-8 bytes', () => {
    expect([topicShard('a', 2 ** 32), topicShard('foobar', 2 ** 32)]).toEqual([0xe40c292c, 0xbf9cf968]); // published vectors
    // Computed independently.
    expect(['sensors/1/temperature', 'größe/✓', 'a/b'].map((topic) => topicShard(topic, 16))).toEqual([9, 6, 1]);
    expect(['sensors/1/temperature', 'größe/✓', 'a/b'].map((topic) => topicShard(topic, 1024))).toEqual([
      697, 326, 449,
    ]);
  });
});

describe('an entry of the session log', () => {
  it('has the documented bytes', () => {
    const step = { kind: 'received', clientId: 'c1', epoch: 258, packetId: 7, at: { shard: 3, offset: 4096 } } as const;
    expect(encodeStep(step).toString('hex')).toBe(
      `02${'0000000000000102'}0007${'0003'}${'0000000000001000'}000000026331`,
    );
    expect(encodeSnapshotStart({ kind: 'snapshot', ends: [1, 2], delayedEnd: 3 }).toString('hex')).toBe(
      `050002${'0000000000000001'}${'0000000000000002'}${'0000000000000003'}`,
    );
    const kept = [{ kind: 'inbound', packetId: 9, at: { shard: 1, offset: 5 } }] as const;
    expect(encodeState({ kind: 'state', clientId: 'c', epoch: 1, kept }).toString('hex')).toBe(
      `06${'0000000000000001'}0000000163${'00000001'}040009${'0001'}${'0000000000000005'}`,
    );
    const retained = [{ kind: 'inbound', packetId: 9, at: { shard: 1, offset: 5, publishedAtMs: 6 } }] as const;
    expect(encodeState({ kind: 'state', clientId: 'c', epoch: 1, kept: retained }).toString('hex')).toBe(
      `06${'0000000000000001'}0000000163${'00000001'}040009${'0001'}${'0000000000000005'}0009${'0000000000000006'}`,
    );
    const known = [{ kind: 'inbound', packetId: 9, at: { shard: 1, offset: 5 }, content: 0xcbf43926 }] as const;
    const written = `06${'0000000000000001'}0000000163${'00000001'}040009${'0001'}${'0000000000000005'}`;
    expect(encodeState({ kind: 'state', clientId: 'c', epoch: 1, kept: known }).toString('hex')).toBe(
      `${written}0000${'00000009'}cbf43926`,
    );
  });

  it('round-trips', () => {
    const step = fc.record({
      kind: fc.constantFrom('sent' as const, 'received' as const, 'completed' as const, 'released' as const),
      clientId,
      epoch: fc.nat(2 ** 45),
      packetId,
      at,
    });
    fc.assert(fc.property(step, (entry) => expect(decodeSessionLogEntry(encodeStep(entry))).toEqual(entry)));
    const outbound = fc.record({
      kind: fc.constantFrom('sent' as const, 'released' as const, 'done' as const),
      packetId,
      at,
    });
    const publishedAtMs = fc.option(fc.nat(2 ** 45), { nil: undefined });
    const inbound = fc.record({
      kind: fc.constant('inbound' as const),
      packetId,
      at: fc.tuple(at, publishedAtMs).map(([place, atMs]) => ({ ...place, publishedAtMs: atMs })),
      content: fc.option(fc.nat(0xffff_ffff), { nil: undefined }),
    });
    const one = { selector: ({ packetId: id }: { readonly packetId: number }) => id };
    const state = fc.record({
      kind: fc.constant('state' as const),
      clientId,
      epoch: fc.nat(2 ** 45),
      kept: fc
        .tuple(fc.array(outbound, { maxLength: 10 }), fc.uniqueArray(inbound, { ...one, maxLength: 10 }))
        .map((kept) => kept.flat()),
    });
    fc.assert(fc.property(state, (entry) => expect(decodeSessionLogEntry(encodeState(entry))).toEqual(entry)));
  });

  it('is rejected if it has another format', () => {
    const whole = encodeStep({ kind: 'sent', clientId: 'c', epoch: 1, packetId: 1, at: { shard: 0, offset: 0 } });
    for (const bytes of [Buffer.alloc(0), Buffer.from([9]), whole.subarray(0, 12), whole.subarray(0, -1)])
      expect(() => decodeSessionLogEntry(bytes)).toThrow(MqttError);
  });
});

describe('a session record', () => {
  const qos = fc.constantFrom(0 as const, 1 as const, 2 as const);
  const places = fc.array(fc.tuple(fc.nat(15), fc.nat(2 ** 40))).map((entries) => new Map(entries));
  const subscription = fc.record({
    number: fc.nat(),
    topicFilter: fc.string({ minLength: 1 }),
    qos,
    noLocal: fc.boolean(),
    retainAsPublished: fc.boolean(),
    retainHandling: qos,
    identifier: fc.option(fc.integer({ min: 1, max: 268_435_455 }), { nil: undefined }),
    since: places,
    earlier: fc.option(fc.array(fc.record({ qos, since: places, until: places })), { nil: undefined }),
    isRetainedOwed: fc.boolean(),
  });
  const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array));
  const will = fc.record({
    will: fc.record({
      topicName: fc.string({ minLength: 1 }),
      payload: bytes,
      qos,
      retain: fc.boolean(),
      properties: fc.option(
        fc.record({
          willDelayInterval: fc.nat(1000),
          correlationData: bytes,
          userProperties: fc.array(fc.tuple(fc.string(), fc.string()), { maxLength: 3 }),
        }),
        { nil: undefined },
      ),
    }),
    username: fc.option(fc.string(), { nil: undefined }),
    epoch: fc.nat(2 ** 45),
  });
  const record: fc.Arbitrary<SessionRecord> = fc.record({
    username: fc.option(fc.string(), { nil: undefined }),
    born: fc.nat(2 ** 45),
    beginnings: fc.array(fc.nat(2 ** 40), { maxLength: 16 }),
    epoch: fc.nat(2 ** 45),
    expirySeconds: fc.nat(0xffff_ffff),
    offlineSinceMs: fc.option(fc.nat(2 ** 45), { nil: undefined }),
    will: fc.option(will, { nil: undefined }),
    holder: fc.option(fc.record({ broker: fc.nat(2 ** 45), since: fc.nat(2 ** 45) }), { nil: undefined }),
    isUntold: fc.constantFrom(true as const, undefined),
  });

  it('round-trips', () => {
    fc.assert(
      fc.property(record, (one) => expect(decodeSessionRecord('c', encodeSessionRecord(one)).record).toEqual(one)),
    );
  });

  it('has an owner that can be read without parsing it', () => {
    fc.assert(fc.property(record, (one) => expect(trailingHolderIn(encodeSessionRecord(one))).toEqual(one.holder)));
  });

  it('stores its subscriptions separately, each with a reference to its session', () => {
    fc.assert(
      fc.property(fc.nat(), subscription, (born, one) =>
        expect(plain(decodeSubscription(one.number, encodeSubscription(born, one)))).toEqual(
          plain({ born, subscription: one }),
        ),
      ),
    );
  });

  it('of format 1 contains its subscriptions', () => {
    const written =
      '{"v":1,"born":1,"from":[3],"epoch":4,"expiry":9,"subscriptions":[{"filter":"a","qos":1,"nl":0,"rap":1,"rh":2},{"filter":"b","qos":2,"nl":1,"rap":0,"rh":0,"id":7,"since":{"0":9},"owed":1}]}';
    const { record: one, subscriptions } = decodeSessionRecord('c', Buffer.from(written));
    expect(one).toMatchObject({ born: 1, epoch: 4, beginnings: [3] });
    expect(subscriptions?.map(({ number, topicFilter }) => [number, topicFilter])).toEqual([
      [0, 'a'],
      [1, 'b'],
    ]);
    expect(subscriptions?.[1]).toMatchObject({ qos: 2, identifier: 7, since: new Map([[0, 9]]), isRetainedOwed: true });
  });

  it('written before wills had an epoch gives its will the epoch of the session', () => {
    const written =
      '{"v":1,"born":1,"from":[],"epoch":4,"expiry":0,"subscriptions":[],"will":{"topic":"w","payload":"","qos":0,"retain":false}}';
    expect(decodeSessionRecord('c', Buffer.from(written)).record.will?.epoch).toBe(4);
  });

  it('is rejected with its client id if it is corrupt', () => {
    for (const text of [
      '',
      '{}',
      '[]',
      '{"v":2}',
      '{"v":3,"born":1,"from":[],"epoch":1,"expiry":0}',
      '{"v":1,"born":1,"from":[],"epoch":-1,"expiry":0,"subscriptions":[]}',
    ])
      expect(() => decodeSessionRecord('client 7', Buffer.from(text))).toThrow(/client 7/);
  });
});

describe('packet ids', () => {
  // [MQTT-2.2.1-4] [MQTT-4.3.3-1]
  it('are unique until they are released, for all 65,535 ids', () => {
    const table = new PacketIdTable();
    const given = new Set<number>();
    for (let i = 0; i < 65_535; i++) given.add(table.allocate(PacketIdState.qos1));
    expect([given.size, given.has(0), table.inUse]).toEqual([65_535, false, 65_535]);
    expect(table.allocate(PacketIdState.qos1)).toBe(0);
    table.release(4711);
    expect(table.allocate(PacketIdState.qos2)).toBe(4711);
  });

  it('are not reused immediately, even at peak usage', () => {
    const table = new PacketIdTable();
    const given = Array.from({ length: 1024 }, () => table.allocate(PacketIdState.qos1));
    const next = given.slice(0, 1000).map((id) => {
      table.release(id);
      return table.allocate(PacketIdState.qos1);
    });
    for (const [i, id] of next.entries()) expect(given.slice(Math.max(0, i - 500), i + 1)).not.toContain(id);
  });

  it('in use stay distinct under any sequence of allocations and releases', () => {
    fc.assert(
      fc.property(fc.array(fc.oneof(fc.constant('take' as const), fc.nat(40)), { maxLength: 200 }), (steps) => {
        const table = new PacketIdTable();
        const used = new Set<number>();
        for (const step of steps) {
          if (step === 'take') {
            const id = table.allocate(PacketIdState.qos1);
            expect(used.has(id)).toBe(false);
            used.add(id);
          } else {
            const id = [...used][step % Math.max(1, used.size)];
            if (id !== undefined) {
              table.release(id);
              used.delete(id);
            }
          }
        }
        expect(table.inUse).toBe(used.size);
      }),
    );
  });
});
