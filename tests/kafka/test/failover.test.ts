// The bridge against three Kafka brokers.

import { afterAll, expect, it } from '@jest/globals';
import { cleanUp } from '@robustmq/e2e/clients';
import { at } from '@robustmq/stdx/at';
import { PASSWORD, type StoredRecord, startKafka } from '../src/apache-kafka.js';
import { describeWith } from '../src/install.js';
import { configure, eventually } from '../src/robustmq.js';

const KEYS = Array.from({ length: 20 }, (_, device) => `sensors/${device}`);

function expectInOrder(records: readonly StoredRecord[], rounds: number): void {
  expect(records.length).toBe(rounds * KEYS.length);
  for (const key of KEYS)
    expect(records.filter((one) => one.key === key).map(({ value }) => Number(value))).toEqual([
      ...Array(rounds).keys(),
    ]);
}

afterAll(cleanUp);

describeWith('java')('the bridge', () => {
  it('loses nothing and keeps the order of each key when a leader is killed, and then the server', async () => {
    // Only a super user may take part in an election before the ACLs are loaded.
    const kafka = await startKafka(3, 'super.users=User:ANONYMOUS\nauto.create.topics.enable=true\nnum.partitions=6');
    const robustmq = configure(`[bridges.lake]
      url = ${JSON.stringify(kafka.nodes.map(({ sasl }) => `kafkas://${sasl}`))}
      ca = "${kafka.cert}"
      username = "scram512"
      password = "${PASSWORD}"
      out = ["sensors/# -> sensors"]`);
    const { server, publish } = await robustmq.start();
    let rounds = 0;
    const publishUpTo = async (end: number) => {
      for (; rounds < end; rounds++) await Promise.all(KEYS.map((key) => publish(key, String(rounds))));
    };
    await publishUpTo(10);
    await eventually(async () => expectInOrder(await kafka.read('sensors'), rounds));

    const leader = at(kafka.nodes, await kafka.run('leader sensors'));
    await publishUpTo(100);
    await Promise.all([leader.broker.kill(), publishUpTo(200)]);
    // The producer is idempotent, so its retries leave no duplicates.
    await eventually(async () => expectInOrder(await kafka.read('sensors'), rounds));
    expect(await kafka.run('leader sensors')).not.toBe(leader.id);

    await publishUpTo(300);
    await server.end('SIGKILL');
    await robustmq.start();
    await eventually(async () => {
      const distinct = new Map((await kafka.read('sensors')).map((one) => [one.headers['idempotency-key'], one]));
      expectInOrder([...distinct.values()], rounds);
    });
  });
});
