// Protocol rules that devices break harmlessly. Each check is enforced or only warns, and violations are counted either
// way.

import { readFile } from 'node:fs/promises';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { ReasonCode } from '../../src/index.js';
import { PROTOCOL_CHECKS, type ProtocolCheck } from '../../src/limits/protocol-checks.js';
import { PacketType } from '../../src/protocol/packets.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

interface Fault {
  readonly check: ProtocolCheck;
  /** Breaks the rule once. */
  readonly commit: (client: TestClient, broker: TestBroker) => unknown;
  /** The reason code of the disconnect. */
  readonly reasonCode: ReasonCode;
}

/** First byte, remaining length, packet id 9. */
const packetWith = (firstByte: number) => Buffer.from([firstByte, 2, 0, 9]);

const FAULTS: readonly Fault[] = [
  {
    check: 'receive_maximum',
    commit: (client) => {
      for (let packetId = 1; packetId <= 3; packetId++) client.publish({ topicName: 't', qos: 2, packetId });
    },
    reasonCode: ReasonCode.receiveMaximumExceeded,
  },
  {
    check: 'packet_flags',
    commit: (client) => client.publish({ topicName: 't', dup: true }),
    reasonCode: ReasonCode.malformedPacket,
  },
  {
    check: 'packet_flags',
    commit: (client) => client.send(packetWith(0x60)), // PUBREL
    reasonCode: ReasonCode.malformedPacket,
  },
  {
    check: 'topic_alias',
    commit: (client) => client.publish({ topicName: 't', properties: { topicAlias: 1000 } }),
    reasonCode: ReasonCode.topicAliasInvalid,
  },
  {
    check: 'ack_kind',
    commit: async (client, broker) => {
      await client.subscribe('own', { qos: 1 });
      client.publish({ topicName: 'own', qos: 1 });
      await broker.idle();
      client.ack(PacketType.pubrec, 1);
    },
    reasonCode: ReasonCode.protocolError,
  },
  {
    check: 'keep_alive',
    commit: (_, broker) => broker.advance('16s'),
    reasonCode: ReasonCode.keepAliveTimeout,
  },
];

async function start(check: ProtocolCheck, mode: 'enforce' | 'warn') {
  const lines: object[] = [];
  const logger = { ...nullLogger, warn: (fields: object | string) => void lines.push(Object(fields)) };
  const engine = { receiveMaximum: 2 };
  const broker = await TestBroker.start({ meta: createMemoryMeta(), engine, logger, checks: { [check]: mode } });
  const counts = () => [
    broker.running.checks.countOf(check, 'served'),
    broker.running.checks.countOf(check, 'refused'),
  ];
  return { broker, lines, counts, [Symbol.asyncDispose]: () => broker.close() };
}

describe.each(FAULTS)('The check $check', ({ check, commit, reasonCode }) => {
  it('disconnects a client if it is enforced', async () => {
    await using at = await start(check, 'enforce');
    const client = await at.broker.connect({ keepAlive: 10 });
    await commit(client, at.broker);
    await at.broker.idle();
    expect(client.pending.at(-1)).toMatchObject({ type: 'disconnect', reasonCode });
    expect(at.counts()).toEqual([0, check === 'keep_alive' ? 0 : 1]); // how most lost connections end
  });

  it('serves and logs the client if it only warns', async () => {
    await using at = await start(check, 'warn');
    const client = await at.broker.connect({ clientId: 'pump', keepAlive: 10 });
    await commit(client, at.broker);
    client.ping();
    await at.broker.idle();
    expect(client.pending.at(-1)).toMatchObject({ type: 'pingresp' });
    expect(at.counts()).toEqual([1, 0]);
    expect(at.lines).toContainEqual(
      expect.objectContaining({ check, outcome: 'served', clientId: 'pump', setting: `mqtt.checks.${check}` }),
    );
  });
});

it('docs/reference/limits.md has a row for every check, and no others', async () => {
  const text = await readFile(new URL('../../../../docs/reference/limits.md', import.meta.url), 'utf8');
  const checks = text.split('\n## ').find((section) => section.startsWith('Rules that may only warn')) ?? '';
  const rows = [...checks.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name);
  expect(rows.slice(1).toSorted()).toEqual(PROTOCOL_CHECKS.toSorted());
});

it('A client that stays silent is disconnected even if late keep alives only warn', async () => {
  await using at = await start('keep_alive', 'warn');
  const client = await at.broker.connect({ keepAlive: 10 });
  await at.broker.advance('29s');
  expect(client.isOpen).toBe(true);
  await at.broker.advance('3s');
  expect(client.pending.at(-1)).toMatchObject({ type: 'disconnect', reasonCode: ReasonCode.keepAliveTimeout });
});
