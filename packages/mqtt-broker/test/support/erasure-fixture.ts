import { afterEach, jest } from '@jest/globals';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { DeleteMessagesOptions } from '../../src/operations/erasure/delete-messages.js';
import type { AskBrokers, ErasurePlan, ErasureReport } from '../../src/operations/erasure/erasure-types.js';
import type { ApplicationMessage } from '../../src/protocol/application-message.js';
import type { Discard } from '../../src/storage/losses/discard.js';
import { TestBroker, type TestBrokerOptions } from '../../src/testing/test-broker.js';
import type { TestClient } from '../../src/testing/test-client.js';

export const PERSISTENT = { cleanStart: false, properties: { sessionExpiryInterval: 86_400 } } as const;

/** Returns the shards in which a readable record contains the text. */
export async function shardsWith(storage: ShardStorage, text: string): Promise<string[]> {
  const found = new Set<string>();
  for (const shard of await storage.listShards(''))
    for (let { logStart: from, end } = await storage.describeShard(shard); from < end; ) {
      const { records, next } = await storage.read(shard, { from });
      if (records.some(({ payload }) => payload.includes(text))) found.add(shard);
      from = next;
    }
  return [...found];
}

/** The matches in each place that has any, by its kind or the name of its stream. */
export const countsOf = ({ places }: ErasureReport): Record<string, number> =>
  Object.fromEntries(
    places.flatMap(({ kind, name, messages }) => (messages > 0 ? [[kind === 'stream' ? name : kind, messages]] : [])),
  );

/** One broker per test. */
export class ErasureFixture {
  test!: TestBroker; // set by start()
  discards: Discard[] = [];

  constructor() {
    afterEach(async () => {
      jest.restoreAllMocks();
      await this.test.close();
    });
  }

  async start(options: TestBrokerOptions = {}): Promise<TestBroker> {
    this.discards = [];
    this.test = await TestBroker.start({ hooks: { onDiscard: (one) => void this.discards.push(one) }, ...options });
    return this.test;
  }

  /** Each message gets a time of its own. */
  async publish(topicName: string, payload: string, more: Partial<ApplicationMessage> = {}): Promise<void> {
    await this.test.broker.publish({ topicName, payload, qos: 1, ...more });
    await this.test.advance(10);
  }

  async erase(topicFilter: string, options?: DeleteMessagesOptions): Promise<ErasureReport> {
    const report = await this.test.broker.admin.deleteMessages(topicFilter, options);
    await this.test.advance(10);
    return report;
  }

  readonly askBrokers: AskBrokers = async (step) => ({
    answers: [{ response: await this.test.running.admin.erasure.takeStep(step) }],
    missing: [],
  });

  async plan(topicFilter: string): Promise<ErasurePlan> {
    const plan = await this.test.running.admin.erasure.plan({ topicFilter }, this.askBrokers);
    await this.test.advance(10);
    return plan;
  }

  async run(plan: ErasurePlan, askBrokers = this.askBrokers): Promise<ErasureReport> {
    for (let cursor: string | undefined; ; ) {
      const part = await this.test.running.admin.erasure.runPart({ plan, dryRun: false, cursor }, askBrokers);
      cursor = part.cursor;
      if (cursor === undefined) return part.report;
    }
  }

  /** Leaves an offline session with a subscription. */
  async subscribeOffline(clientId: string, topicFilter: string): Promise<void> {
    const client = await this.test.connect({ clientId, ...PERSISTENT });
    await client.subscribe(topicFilter, { qos: 1 });
    client.disconnect();
    await this.test.idle();
  }

  /** Acknowledges until nothing more arrives. Returns the payloads, or the topic of a message without one. */
  async drain(client: TestClient): Promise<string[]> {
    const payloads: string[] = [];
    for (let before = -1; before < payloads.length; ) {
      before = payloads.length;
      await this.test.advance(100);
      for (const packet of client.take()) {
        if (packet.type !== 'publish') continue;
        payloads.push(String(packet.payload) || packet.topicName);
        if (packet.qos === 1) client.puback(packet.packetId);
      }
    }
    return payloads;
  }

  async queueOf(clientId: string): Promise<string[]> {
    return await this.drain(await this.test.connect({ clientId, ...PERSISTENT }));
  }

  async retained(topicFilter: string): Promise<string[]> {
    const client = await this.test.connect();
    await client.subscribe(topicFilter);
    return (await this.drain(client)).sort();
  }

  async stream(topicFilter: string): Promise<string[]> {
    const found: string[] = [];
    for await (const { position, payload } of this.test.broker.consume(topicFilter, { from: 'earliest', until: 'now' }))
      found.push(`${position} ${payload}`);
    return found;
  }
}
