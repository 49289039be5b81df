// A target's answer may quote a message or a secret, so it appears only in the dead letter and at the level `debug`.

import { expect, it } from '@jest/globals';
import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { until } from '@robustmq/stdx/internal/waits';
import { WebhookSink } from '../src/webhook/webhook-sink.js';
import { ScriptedBroker } from './scripted-broker.js';
import { TwoBrokers, taken } from './two-brokers.js';

const SECRET = 'salary-91000';
const ANSWERED = 'the target of a bridge answered';

/** Starts a bridge to a webhook that quotes the payload, and publishes until the bridge is stalled. */
async function stallWebhook(two: TwoBrokers, status: number): Promise<void> {
  const response = { status, retryAfter: undefined, text: `invalid: ${SECRET}` };
  const http = { send: async () => response, head: async () => response, close: () => {} };
  const options = { url: 'http://erp', batch: 1, concurrency: 16, headers: {} };
  await two.startBridge(
    { url: [options.url], out: ['pay/#'] },
    { createSink: () => new WebhookSink(options, two.clock, http) },
  );
  for (let n = 0; n < 30; n++) await two.edge.broker.publish({ topicName: `pay/${n}`, payload: SECRET, qos: 1 });
  await until(() => two.logged.some((line) => line.includes('cannot deliver')), { step: () => two.advance(500) });
}

it.each([422, 429, 500, 503])(
  'the state and the log have the status %d of a webhook, without its body',
  async (status) => {
    await using two = await TwoBrokers.start();
    await stallWebhook(two, status);
    expect(two.bridge.state).toMatchObject({ why: expect.stringContaining(`status ${status}`) });
    expect(JSON.stringify([two.bridge.state, two.logged])).not.toContain(SECRET);
    expect(two.debugged).toContain(`${ANSWERED}: status ${status}: invalid: ${SECRET}`);
  },
);

it('a dead letter has the body', async () => {
  await using two = await TwoBrokers.start();
  const reader = await two.edge.connect();
  await reader.subscribe('$refused/#', { qos: 1 });
  await stallWebhook(two, 422);
  expect(taken(reader)[0]?.properties?.userProperties).toContainEqual(['reason', `status 422: invalid: ${SECRET}`]);
  expect(two.logged).toContain('a message was rejected: status 422');
});

it('the state and the log have the code of a DISCONNECT that follows a message, without its reason string', async () => {
  await using two = await TwoBrokers.start();
  const other = new ScriptedBroker();
  await two.startBridge({ out: ['pay'] }, { dial: other.dial });
  await two.edge.broker.publish({ topicName: 'pay', payload: SECRET, qos: 1 });
  await two.idle();
  other.disconnect(ReasonCode.payloadFormatInvalid, `invalid: ${SECRET}`);
  await until(() => two.bridge.state.kind === 'waiting');
  expect(two.bridge.state).toMatchObject({ why: 'the remote broker disconnected: payload format invalid (0x99)' });
  expect(two.logged.join()).not.toContain(SECRET);
  expect(two.debugged).toEqual([`${ANSWERED}: the remote broker disconnected: invalid: ${SECRET}`]);
});

it('a DISCONNECT before any message keeps its reason string', async () => {
  await using two = await TwoBrokers.start();
  const other = new ScriptedBroker();
  await two.startBridge({ out: ['pay'] }, { dial: other.dial });
  other.disconnect(ReasonCode.unspecifiedError, 'down for maintenance');
  await until(() => two.bridge.state.kind === 'waiting');
  expect(two.bridge.state).toMatchObject({ why: 'the remote broker disconnected: down for maintenance' });
});
