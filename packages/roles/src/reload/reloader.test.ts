import { expect, it } from '@jest/globals';
import { createLogger, loadConfig } from '@robustmq/node-runtime';
import { Reloader } from './reloader.js';

it('a stream change that waits for other nodes is reported as pending, not as applied', async () => {
  const loaded = loadConfig({});
  const { config } = loaded;
  const pending = { changes: ['add logs'], reason: 'node 2 has a different stream configuration' };
  const broker = {
    streams: { status: { active: [], pending } },
    publisherShards: { status: () => ({ active: 1, configured: 1 }) },
  };
  const reloadable = [{ apply: async () => {} }];
  const node = {
    config,
    loaded,
    log: { ...createLogger({ log: config.log }), info: () => {} },
    context: { onHangUp: () => {} },
    health: { bind: () => {} },
    reloadable: [],
    settings: { effective: loaded, requested: loaded, own: loaded },
    facts: { brokerInstance: { reloadable, serving: { broker } } },
  };
  const reloader = new Reloader(node, () => loadConfig({ set: ['streams.logs.filter=logs/#'] }));
  expect(await reloader.reload('test')).toMatchObject({
    applied: [],
    pending: ['streams'],
    say: `configuration reloaded; pending: streams (add logs): ${pending.reason}; it has no configuration file, because it was started without one`,
  });
});

it('a refused change of the access rules only rereads files, because applying would overwrite the queues of a peer', async () => {
  const loaded = loadConfig({});
  const calls: string[] = [];
  const node = {
    log: { ...createLogger({ log: loaded.config.log }), error: () => {} },
    context: { onHangUp: () => {} },
    health: { bind: () => {} },
    reloadable: [{ apply: async () => void calls.push('apply'), renew: async () => void calls.push('renew') }],
    settings: { effective: loaded, requested: loaded, own: loaded },
    facts: {},
  };
  const reloader = new Reloader(node, () => loadConfig({ set: ['mqtt.acl.default=deny'] }));
  await expect(reloader.reload('test')).rejects.toThrow('reload --yes');
  expect(calls).toEqual(['renew']);
});
