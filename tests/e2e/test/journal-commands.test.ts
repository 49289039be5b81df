// Runs the `journal` commands against the built server.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { runCommand, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

it('journal nodes, drain and serve report the data and the state of a node', async () => {
  const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-care-'));
  cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
  const server = new ServerProcess({ dataPath });
  cleanups.push(() => server.end('SIGKILL'));
  const { grpc, mqtt } = await server.ready();
  const device = await connect(`mqtt://${mqtt}`, { clientId: 'device', reconnectPeriod: 0 });
  await device.publishAsync('a', 'kept', { qos: 1, retain: true });

  const type = (...words: string[]) => runCommand(['journal', ...words, '--set', `grpc.bind=${grpc}`]);
  const before = await type('nodes');
  expect(before).toMatchObject({ code: 0, stderr: '' });
  expect(before.stdout).toMatch(/^node 1 is active: \d+ segments, writer of [1-9]\d* shards\n$/);
  expect(await type('drain', '1')).toMatchObject({ code: 1, stdout: expect.stringContaining('starts when one joins') });
  expect((await type('nodes')).stdout).toMatch(/^node 1 is draining: \d+ segments/);
  expect((await type('serve', '1')).stdout).toBe('node 1 is back in service\n');
  expect((await type('nodes')).stdout).toBe(before.stdout);
  const unknown = await type('drain', '7');
  expect(unknown.code).toBe(64);
  expect(unknown.stderr).toContain('node 7 is not a journal node');
}, 60_000);
