import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { localNode } from './local-cluster-config.js';

it('gives each node of a machine its own ports and directory', () => {
  const { dataPath, set } = localNode('2/3');
  const { config } = loadConfig({ set, dataPath, environment: { settings: {}, noColor: true, debug: false } });
  expect(config).toMatchObject({
    node_id: 2,
    grpc: { bind: { host: '127.0.0.1', port: 1238 } },
    mqtt: { listeners: { tcp: { bind: { port: 1893 } } } },
    journal: { replication_factor: 3 },
  });
  expect(config.data_path).toMatch(/node2$/);
  expect(config.meta.peers.get(3)).toEqual({ host: '127.0.0.1', port: 1248 });
});

it.each(['3', '4/3', '0/3', 'a/b'])('rejects %s', (typed) => {
  expect(() => localNode(typed)).toThrow('use --local 1/3 for node 1 of 3');
});
