// Tests a recovery request that is applied late. The current state of the lost nodes decides the outcome.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { applyRecovery, createTerminal, requestPath, writeRequest } from '@robustmq/roles';
import { readRequest } from '@robustmq/roles/testing';
import { nodeDisk } from '@robustmq/wal';
import { recoverCluster } from '../src/recovery/recover-command.js';
import { StoppedCluster } from './stopped-cluster.js';

const disk = nodeDisk();

it('a recovery request is rejected while a node that it declares lost responds, and applied otherwise', async () => {
  await using cluster = await StoppedCluster.of(2);
  const { config } = cluster.loaded(1);
  const { data_path: path } = config;
  const address = cluster.addressOf(2);
  await writeRequest(disk, path, { lost: [2], addresses: new Map([[2, address]]) });

  const back = createServer().listen(cluster.addresses.get(2));
  await once(back, 'listening');
  await expect(applyRecovery(config, { disk })).rejects.toThrow(
    `node 2 is reachable at ${address}, but ${requestPath(path)} requests a recovery without node 2. Nothing was changed`,
  );
  expect(await readRequest(disk, path)).toMatchObject({ lost: [2] });
  back.close();
  await once(back, 'close');
  expect(await applyRecovery(config, { disk })).toBeDefined();
  expect(await readRequest(disk, path)).toBeUndefined();
}, 60_000);

it('releases the claims of the lost node, so that the survivor does not wait for its disk', async () => {
  await using cluster = await StoppedCluster.of(1);
  const { config } = cluster.loaded(1);
  const holder = Buffer.from(JSON.stringify({ node: 2, dataDirectoryId: 'disk-2' }));
  await cluster.whileRunning(1, ({ client }) => client.put('mqtt/broker-disk', holder));
  await writeRequest(disk, config.data_path, { lost: [2], addresses: new Map() });
  await applyRecovery(config, { disk });
  expect(await cluster.whileRunning(1, ({ client }) => client.get('mqtt/broker-disk'))).toBeUndefined();
}, 60_000);

it('deletes the records of a lost node, and leaves its id free', async () => {
  await using cluster = await StoppedCluster.of(1);
  const { config } = cluster.loaded(1);
  const keys = ['settings/brokers/2', 'mqtt/bridges/nodes/2', 'join/nodes/2', 'decommissioned-nodes/2'];
  await cluster.whileRunning(1, ({ client }) => Promise.all(keys.map((key) => client.put(key, Buffer.from('{}')))));
  await writeRequest(disk, config.data_path, { lost: [2], addresses: new Map() });
  await applyRecovery(config, { disk });
  const left = await cluster.whileRunning(1, ({ client }) => Promise.all(keys.map((key) => client.get(key))));
  expect(left.filter(Boolean)).toEqual([]);
}, 60_000);

it('a recovery request of an earlier version has no addresses, and is valid', async () => {
  await using cluster = await StoppedCluster.of(1);
  const { data_path: path } = cluster.loaded(1).config;
  await writeFile(requestPath(path), '{ "format": 1, "lost": [2, 3] }\n');
  expect(await readRequest(disk, path)).toEqual({ lost: [2, 3], addresses: new Map() });
}, 60_000);

it('a recovery is not requested on the second of two survivors once the first has recovered', async () => {
  await using cluster = await StoppedCluster.of(5);
  const said: string[] = [];
  const write = (line: string) => said.push(line);
  const terminal = {
    ...createTerminal(
      {},
      {
        writeOutput: write,
        writeError: write,
        isOutputTerminal: false,
        input: new PassThrough(),
        stop: new AbortController().signal,
      },
    ),
    auditOffline: async (_config: unknown, what: string) => void write(what),
  };
  await recoverCluster(cluster.loaded(1), { lost: '2,3,4,5' }, terminal);
  expect(said).toContain('done; start this node');
  expect(said).toContain('recovered the cluster without node 2, 3, 4, 5');
  const second = cluster.whileRunning(1, () => recoverCluster(cluster.loaded(2), { lost: '3,4,5' }, terminal));
  await expect(second).rejects.toThrow(`node 1 at ${cluster.addressOf(1)} has already recovered without this node`);
}, 60_000);
