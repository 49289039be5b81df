// The packet, storage and broker faults that @robustmq/mqtt-broker/testing can inject.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { PacketType } from '../../src/protocol/packets.js';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { TestBroker } from '../../src/testing/index.js';

const start = () => TestBroker.start({ meta: createMemoryMeta() });
const stays = (clientId: string) => ({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 600 } });

describe('A packet fault', () => {
  it('drops a PUBACK: the message is resent on the next connection', async () => {
    await using broker = await start();
    const reader = await broker.connect(stays('r'));
    await reader.subscribe('t', { qos: 1 });
    reader.faults.next('to-broker', 'puback', 'drop');
    await broker.broker.publish({ topicName: 't', payload: Buffer.from('x'), qos: 1, retain: false });
    const first = await reader.receive('publish');
    reader.puback(first.packetId);
    await broker.idle();
    reader.link.cut();
    const again = await broker.connect(stays('r'));
    expect(await again.receive('publish')).toMatchObject({ dup: true, packetId: first.packetId });
  });

  it('duplicates a QoS 2 PUBLISH: subscribers get it once [alone: acks are immediate]', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('t', { qos: 2 });
    const device = await broker.connect();
    device.faults.next('to-broker', 'publish', 'duplicate');
    const packetId = device.publish({ topicName: 't', payload: 'x', qos: 2 });
    await device.receive('pubrec');
    await device.receive('pubrec');
    device.ack(PacketType.pubrel, packetId);
    await device.receive('pubcomp');
    await broker.idle();
    expect(watcher.pending.filter(({ type }) => type === 'publish')).toHaveLength(1);
  });

  it('reorders a packet in either direction, and splits packets that arrived in one chunk', async () => {
    await using broker = await start();
    const client = await broker.connect();
    await client.subscribe('t');
    client.faults.next('to-client', 'publish', 'drop').next('to-client', 'publish', 'hold');
    for (const n of [1, 2, 3]) client.publish({ topicName: 't', payload: String(n) });
    await broker.idle();
    const payloads = () => client.pending.map((packet) => packet.type === 'publish' && packet.payload.toString());
    expect(payloads()).toEqual(['3']);
    client.faults.release();
    expect(payloads()).toEqual(['3', '2']);
    client.faults.next('to-broker', 'publish', 'hold');
    client.publish({ topicName: 't', payload: '4' });
    client.publish({ topicName: 't', payload: '5' });
    client.faults.release();
    await broker.idle();
    expect(payloads()).toEqual(['3', '2', '5', '4']);
  });

  it('cuts the connection at a packet: its will is due', async () => {
    await using broker = await start();
    const watcher = await broker.connect();
    await watcher.subscribe('will');
    const will = {
      topicName: 'will',
      payload: Buffer.from('gone'),
      qos: 0,
      retain: false,
      properties: undefined,
    } as const;
    const device = await broker.connect({ will });
    device.faults.next('to-broker', 'publish', 'cut');
    device.publish({ topicName: 'will', payload: 'never' });
    expect((await watcher.receive('publish')).payload.toString()).toBe('gone');
  });
});

describe('A test broker', () => {
  it('that is killed keeps acknowledged messages, and drops all connections', async () => {
    await using broker = await start();
    const reader = await broker.connect(stays('r'));
    await reader.subscribe('t', { qos: 1 });
    reader.link.cut();
    const device = await broker.connect();
    device.publish({ topicName: 't', payload: 'kept', qos: 1 });
    await device.receive('puback');
    device.publish({ topicName: 't', payload: 'unanswered', qos: 1 });
    await broker.kill();
    await device.closed;
    const back = await broker.connect(stays('r'));
    expect(back.connack.sessionPresent).toBe(true);
    expect((await back.receive('publish')).payload.toString()).toBe('kept');
  });

  it('rejects messages while its disk is full, and recovers afterwards', async () => {
    await using broker = await start();
    const reader = await broker.connect(stays('r'));
    await reader.subscribe('t', { qos: 1 });
    const device = await broker.connect({ properties: { userProperties: [PUBLISHER_PROPERTY] } });
    broker.failAppends('DISK_FULL');
    for (const topicName of ['t', '$delayed/5/t']) {
      device.publish({ topicName, qos: 1 });
      expect(await device.receive('puback')).toMatchObject({
        reasonCode: 0x97,
        properties: { reasonString: expect.stringContaining('storage is full') },
      });
    }
    broker.failAppends(undefined);
    device.publish({ topicName: 't', qos: 1 });
    expect((await device.receive('puback')).reasonCode).toBe(0);
  });
});
