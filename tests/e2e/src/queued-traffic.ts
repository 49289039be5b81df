// Leaves state that must survive an upgrade: failed jobs, and a backlog between records that compaction removes.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { checkedLabelOf, labelledPayload } from '@robustmq/stdx/internal/payloads';
import { connect, DASHBOARD, received, resume } from './clients.js';

export const IMAGE_BYTES = MiB / 4;
const CLIENT = { protocolVersion: 5, reconnectPeriod: 0 } as const;

export async function publish(url: string, topic: string, payloads: readonly string[]): Promise<void> {
  const client = await connect(url, CLIENT);
  for (const payload of payloads) await client.publishAsync(topic, payload, { qos: 1 });
  await client.endAsync();
}

export async function subscribe(url: string, filter: string, options = {}) {
  const client = await connect(url, { ...CLIENT, ...options });
  const inbox = received(client);
  await client.subscribeAsync(filter, { qos: 1 });
  return { client, ...inbox };
}

/** Connects a worker that rejects every job. The result grows by the payload of each. */
export async function rejectJobs(url: string, filter: string): Promise<readonly string[]> {
  const rejected: string[] = [];
  await subscribe(url, filter, {
    customHandleAcks: (_topic: string, payload: Buffer, _packet: unknown, done: (code: number) => void) => {
      rejected.push(String(payload));
      done(0x80);
    },
  });
  return rejected;
}

export function segmentBytes(journal: string): number {
  const directory = join(journal, 'segments');
  const sizeOf = (name: string) => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(directory).reduce((sum, name) => sum + sizeOf(name), 0);
}

export async function leaveSession(url: string, clientId: string, filter: string): Promise<void> {
  const client = await connect(url, { ...DASHBOARD, clientId });
  await client.subscribeAsync(filter, { qos: 1 });
  await client.endAsync();
}

/** Queues `count` commands for an offline valve, each followed by 1 MiB that is delivered at once. */
export async function publishTraffic(url: string, count: number): Promise<string[]> {
  await leaveSession(url, 'valve', 'valve');
  const recorder = await connect(url, { ...DASHBOARD, clientId: 'recorder' });
  const images = received(recorder);
  await recorder.subscribeAsync('camera', { qos: 1 });
  const commands = Array.from({ length: count }, (_, i) => String(i));
  for (const command of commands) {
    await recorder.publishAsync('valve', command, { qos: 1 });
    for (let i = 0; i < 4; i++)
      await recorder.publishAsync('camera', labelledPayload(`${command}.${i}`, IMAGE_BYTES), { qos: 1 });
  }
  await recorder.endAsync();
  for (const image of images.payloads) checkedLabelOf(image);
  return commands;
}

export async function expectCommands(url: string, commands: readonly string[]): Promise<void> {
  const valve = await resume(url, { ...DASHBOARD, clientId: 'valve' });
  await valve.until((payloads) => payloads.includes(commands.at(-1) ?? ''));
  expect(valve.payloads).toEqual(commands);
}
