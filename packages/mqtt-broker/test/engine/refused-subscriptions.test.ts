// What a SUBSCRIBE leaves behind if the metadata service does not confirm its write.

import { expect, it } from '@jest/globals';
import { durable, settle, useEngine } from '../support/engine-fixture.js';

const run = useEngine();

/** Returns a persistent client whose SUBSCRIBE to `filter` was refused. */
async function refusedClient(answers: 'late' | 'refused', filter = 'alarms') {
  const client = await run.connect(durable('c'));
  client.subscribe('other');
  client.subscribe('kept');
  await settle();
  run.metaClient.answers = answers;
  client.subscribe(filter, { qos: 2 });
  await settle();
  run.metaClient.answers = 'given';
  expect(client.log.at(-1)).toMatch(/^suback \d+ 0x80$/);
  return client;
}

it('A write that is applied late does not bring back a subscription after UNSUBACK', async () => {
  const client = await refusedClient('late');
  client.subscribe('alarms');
  await settle();
  await run.metaClient.applyLate();
  client.unsubscribe('alarms');
  await settle();
  expect(client.log.at(-1)).toMatch(/^unsuback \d+ 0x00$/);
  await run.killAndRestart();
  const back = await run.connect(durable('c'));
  back.publish('alarms', 'unsubscribed');
  back.publish('other', 'subscribed');
  await settle();
  expect(back.payloads).toEqual(['subscribed']);
});

it.each(['alarms', 'kept'])(
  'After a write for %s that certainly failed, UNSUBSCRIBE only deletes, which a full disk permits',
  async (filter) => {
    const client = await refusedClient('refused', filter);
    const { transact } = run.metaClient;
    const operations: string[] = [];
    run.metaClient.transact = (transaction, options) => {
      operations.push(...(JSON.stringify(transaction).match(/"(put|delete)"/g) ?? []));
      return transact(transaction, options);
    };
    client.unsubscribe('other');
    await settle();
    expect(client.log.at(-1)).toMatch(/^unsuback \d+ 0x00$/);
    expect(new Set(operations)).toEqual(new Set(['"delete"']));
  },
);
