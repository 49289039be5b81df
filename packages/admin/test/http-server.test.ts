// Tests startup when another process uses a port. That is fatal only if the port was configured explicitly.

import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { createMetrics, Health, loadConfig, StartupShutdownSequence } from '@robustmq/node-runtime';
import type { Node } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { startHttp } from '../src/http-api/http-server.js';

let squatter: Server;
let port: number;

beforeEach(async () => {
  squatter = createServer().listen(0, '127.0.0.1');
  await once(squatter, 'listening');
  port = (squatter.address() as { port: number }).port; // it listens
});

afterEach(() => void squatter.close());

function nodeOn(given: ReadonlyMap<string, unknown>): { readonly node: Node; readonly warnings: string[] } {
  const { config, ...loaded } = loadConfig({ set: [`http.bind=127.0.0.1:${port}`] });
  const warnings: string[] = [];
  const log = { ...nullLogger, warn: (text: unknown) => void warnings.push(String(text)) };
  const node = {
    config,
    log: { ...log, child: () => log },
    clock: systemClock,
    metrics: createMetrics(),
    addresses: new Map(),
    health: new Health({ checks: [] }),
    steps: new StartupShutdownSequence({ deadlineMs: 1000 }),
    facts: {},
    app: { name: 'robust-server' },
    reloadable: [],
    roles: new Set(config.roles),
    recoveryRequested: new AbortController().signal,
    context: { stopSignal: new AbortController().signal },
    loaded: { ...loaded, config, given },
    disk: { open: () => Promise.reject(new Error('no disk')) },
  };
  return { node: node as unknown as Node, warnings }; // no other member is used
}

it('HTTP falls back to another port if its default port is in use, and reports the port and the setting', async () => {
  const { node, warnings } = nodeOn(new Map());
  const http = await startHttp(node);
  const address = node.addresses.get('http');
  expect((await fetch(`http://${address}/health/live`)).status).toBe(200);
  expect(warnings).toEqual([expect.stringContaining(`127.0.0.1:${port} is in use by another process`)]);
  expect(warnings[0]).toContain(`http://${address}`);
  expect(warnings[0]).toContain(`--set http.bind=127.0.0.1:${port + 1}`);
  await http?.[Symbol.asyncDispose]();
});

it('a port in use is an error if it was configured explicitly', async () => {
  const { node } = nodeOn(new Map([['http.bind', `127.0.0.1:${port}`]]));
  await expect(startHttp(node)).rejects.toMatchObject({ code: 'PORT_IN_USE' });
});
