import { expect, it } from '@jest/globals';
import { createLogger, loadConfig } from '@robustmq/node-runtime';
import { Reloader } from './reloader.js';

it('a stream change that waits for other nodes is reported as pending, not as applied', async () => {
  const loaded = loadConfig({});
  const { config } = loaded;
  const pending = { changes: ['add logs'], reason: 'node 2 has a different stream configuration' };
  const broker = {
    streams: { status: { active: [], previousVersion: [], pending } },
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
