import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { Health, loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import type { Node } from '../../node/node.js';
import { detectJournalFiles } from './leftover-replicas.js';
import { storesMessages } from './message-storage-location.js';

/** Starts node 4 of broker-only. The journal nodes are `holder`, which has the only segment, and `idle`. */
async function start(set: string[], { holder, idle }: { holder?: number; idle?: number }) {
  const meta = createMemoryMeta();
  const put = (key: string, value: object) => meta.put(key, Buffer.from(JSON.stringify(value)));
  const moveTo = async (node: number) => {
    const shard = { name: 's', uid: 1, epoch: 1, logStart: 0, replication: 3, config: { cleanup: 'keep' } };
    const replicas = [{ node, incarnation: 'a' }];
    await put(`journal/nodes/${node}`, { incarnation: 'a' });
    await put('journal/shards/s', { ...shard, writer: { node, token: 't' } });
    await put('journal/segments/0000000001/0000000001', { epoch: 1, state: 'open', base: 0, generation: 0, replicas });
  };
  for (const node of [idle, holder]) if (node !== undefined) await moveTo(node);
  const loaded = loadConfig({
    environment: { settings: {}, noColor: true, debug: false },
    supportedRoles: ['broker', 'journal'],
    set: ['node_id=4', 'meta.peers.1=127.0.0.1:1228', ...set],
  });
  const stop = new AbortController();
  const clock = new ManualClock();
  const warnings: string[] = [];
  const log = { warn: (text: string) => warnings.push(text), info: (_text: string) => {} };
  const node = {
    app: { name: 'broker-only' },
    loaded,
    config: loaded.config,
    roles: new Set(loaded.config.roles),
    disk: { exists: async () => holder === 4 || idle === 4 },
    health: new Health({ checks: [] }),
    steps: { reportWait: () => {} },
    context: { stopSignal: stop.signal },
    recoveryRequested: stop.signal,
    clock,
    log,
  } as unknown as Node;
  await detectJournalFiles(node);
  const isStoring = await storesMessages(node, meta, stop.signal);
  const close = async () => {
    stop.abort();
    await meta.close();
  };
  return { node, clock, log, warnings, isStoring, moveTo, [Symbol.asyncDispose]: close };
}

it.each([
  [['roles=broker'], {}, 'broker'],
  [['roles=broker'], { holder: 1, idle: 4 }, 'broker'],
  [['roles=broker,journal'], { holder: 1 }, 'broker,journal'],
  [['roles=journal'], { holder: 1 }, 'journal'],
  [[], { holder: 1 }, 'broker'],
])('%j with the journal nodes %j runs %s', async (set, journals, roles) => {
  await using test = await start(set, journals);
  expect([[...test.node.roles].join(), test.isStoring, test.warnings]).toEqual([roles, roles.includes('journal'), []]);
});

it('a broker that holds replicas keeps its journal, and warns until it is drained', async () => {
  await using test = await start(['roles=broker'], { holder: 4 });
  const advice = expect.stringContaining('`broker-only journal drain 4`');
  expect([[...test.node.roles], test.isStoring, test.warnings]).toEqual([['broker', 'journal'], true, [advice]]);
  expect((await test.node.health.report()).checks['roles']).toEqual({ ok: true, detail: advice });

  await test.moveTo(1);
  const logged = new Promise((resolve) => {
    test.log.info = resolve;
  });
  await test.clock.advance(11_000);
  expect(await logged).toContain('is drained');
  expect((await test.node.health.report()).checks['roles']).toEqual({ ok: true, detail: await logged });
});
