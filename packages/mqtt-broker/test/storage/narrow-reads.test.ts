// A reader with narrow filters decodes only its own messages among the records that it passes.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { StoredMessage } from '../../src/storage/log/stored-message.js';
import { durable, ENGINE_OPTIONS, settle, useEngine } from '../support/engine-fixture.js';

const run = useEngine();

beforeEach(async () => {
  await run.engine.close();
  await run.start({ ...ENGINE_OPTIONS, streams: [{ name: 'log', topicFilter: 'log/#' }] });
});

afterEach(() => {
  jest.restoreAllMocks();
});

/** The devices publish in turn. Returns the payloads of device 7. Some records have longer headers. */
async function publish(devices: number, turns: number): Promise<string[]> {
  const publisher = await run.connect({ clientId: 'p' });
  const payloads = Array.from({ length: turns }, (_, turn) => `turn ${turn}`);
  for (const [turn, payload] of payloads.entries()) {
    const properties = turn % 3 === 0 ? { messageExpiryInterval: 3600 } : undefined;
    for (let device = 0; device < devices; device++)
      publisher.publish(`log/${device}/x`, payload, { qos: turn % 2 === 0 ? 1 : 2, properties });
    await settle();
  }
  return payloads;
}

function watchDecodedTopics(): () => unknown[] {
  const topicName = jest.spyOn(StoredMessage.prototype, 'topicName', 'get');
  return () => [...new Set(topicName.mock.results.map(({ value }) => value))];
}

it('A replay decodes only its messages, and reads large pages', async () => {
  const payloads = await publish(100, 40);
  const decoded = watchDecodedTopics();
  const read = jest.spyOn(MemoryShardStorage.prototype, 'read');
  const client = await run.connect({ clientId: 'reader' });
  client.subscribe('$replay/earliest/log/7/#');
  await settle();
  expect([client.payloads, decoded()]).toEqual([payloads, ['log/7/x']]);
  expect(read.mock.calls.length).toBeLessThan(8); // 16 normal pages
});

it.each(['log/7/x', '$share/g/+/7/x'])('The backlog of %s decodes only its messages', async (filter) => {
  const away = await run.connect(durable('reader'));
  for (const one of ['other', filter]) away.subscribe(one);
  await settle();
  await away.drop();
  const payloads = await publish(10, 6);
  const decoded = watchDecodedTopics();
  const back = await run.connect(durable('reader'));
  expect([back.payloads, decoded()]).toEqual([payloads, ['log/7/x']]);
});
