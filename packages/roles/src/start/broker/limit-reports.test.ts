import { expect, it } from '@jest/globals';
import { DeletionStore } from '@robustmq/mqtt-broker/internal';
import { TestBroker, type TestBrokerOptions } from '@robustmq/mqtt-broker/testing';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import { reportQuotas, reportSizeLimit } from './limit-reports.js';

/** The user `loud` queues 6 MiB for itself, after 10 messages for `quiet`. */
async function fill(options: TestBrokerOptions, open = ['health', 'clients']) {
  const test = await TestBroker.start({ engine: { messageRetentionTotalBytes: 4 * MiB }, ...options });
  const { running: broker, clock } = test;
  const warnings: string[] = [];
  const node = {
    app: { name: 'robust-server' },
    clock,
    config: { node_id: 1, http: { open } },
    facts: { brokerInstance: { serving: { broker } } },
    log: { warn: (text: string) => warnings.push(text) },
  } as never;
  const check = reportSizeLimit(node, broker, test.meta);
  for (const [clientId, count, bytes] of [['quiet', 10, 1] as const, ['loud', 96, 64 * KiB] as const]) {
    const reader = await test.connect({ clientId, version: 4, cleanStart: false });
    await reader.subscribe(clientId, { qos: 1 });
    reader.disconnect();
    const writer = await test.connect();
    for (let i = 0; i < count; i++) {
      writer.publish({ topicName: clientId, qos: 1, payload: Buffer.alloc(bytes) });
      await writer.receive('puback');
    }
  }
  const quotas = reportQuotas(broker, node);
  for (let i = 0; i < 40; i++) await test.advance('500ms'); // in steps, because measuring a backlog has a timeout
  return { test, check, quotas, warnings, [Symbol.asyncDispose]: () => test.close() };
}

it('the largest backlogs and the remedy are named until the losses are confirmed', async () => {
  await using at = await fill({});
  const detail = expect.stringMatching(/size limit.*session "loud".*clients delete loud.*stored_per_day/);
  expect([await at.check(), at.warnings]).toEqual([{ ok: true, detail }, [detail]]);
  await new DeletionStore(at.test.meta).confirm();
  expect(await at.check()).toEqual({ ok: true });
});

it('only the log names them if the health check needs no login, but the client list does', async () => {
  await using at = await fill({}, ['health']);
  expect(await at.check()).toEqual({ ok: true, detail: expect.not.stringContaining('loud') });
});

it('a quota below the size limit refuses the flood, and nothing is deleted', async () => {
  await using at = await fill({ quotas: { q: { per: 'client', storedBytesPerDay: MiB } } });
  expect(at.quotas).toEqual({ ok: true, detail: expect.stringContaining('refused by quotas.q.stored_per_day') });
  expect([await at.check(), await new DeletionStore(at.test.meta).list('all')]).toEqual([{ ok: true }, []]);
  const quiet = await at.test.connect({ clientId: 'quiet', version: 4, cleanStart: false });
  await at.test.idle();
  expect(quiet.pending).toHaveLength(10);
});
