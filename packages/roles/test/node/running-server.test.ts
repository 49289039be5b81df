// Tests the status and stop commands against a server that does not respond correctly.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { loadConfig, openDataDirectory, type RunContext } from '@robustmq/node-runtime';
import { nullLogger } from '@robustmq/stdx/logger';
import { nodeDisk } from '@robustmq/wal';
import { readRunningServer, writeServerFile } from '../../src/data-directory/server-address-file.js';
import { runNode } from '../../src/node/node.js';
import { fetchJson } from '../../src/node/running-server.js';

async function ask(answer: (response: ServerResponse) => void, atMostMs?: number): Promise<unknown> {
  const server = createServer((_request, response) => answer(response)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  try {
    return await fetchJson(`http://127.0.0.1:${port}/`, { atMostMs });
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

it('a complete response is read, and waiting for a response times out', async () => {
  expect(await ask((response) => response.end('{"status":"ready"}'))).toEqual({ status: 'ready' });
  expect(await ask((response) => response.end('hello'))).toBeUndefined();
  const cutShort = ask((response) => response.write('{"status":', () => response.destroy()));
  await expect(cutShort).rejects.toMatchObject({ code: 'ECONNRESET' });
  const half = ask((response) => response.write('{"status":'), 100);
  await expect(half).rejects.toMatchObject({ code: 'NO_ANSWER', message: 'no response within 100 ms' });
});

it("the stop command reads the shutdown timeout from the server's directory", async () => {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-control-'));
  const { config } = loadConfig({ set: [`data_path=${path}`, 'shutdown.deadline=1m'] });
  const disk = nodeDisk();
  {
    await using _held = await openDataDirectory(
      { path, clusterName: 'test', nodeId: 1, metadata: 'embedded' },
      { disk },
    );
    const addresses = new Map([['http', '127.0.0.1:1']]);
    const context = { stopSignal: new AbortController().signal };
    await writeServerFile({ disk, config, log: nullLogger, context }, addresses);
    expect(await readRunningServer(path)).toEqual({
      pid: process.pid,
      addresses: { http: '127.0.0.1:1' },
      access: { clusterName: 'robustmq', hasDerivedTls: false },
      stopMsMax: 60_000,
      isStopping: false,
    });
  }
  expect(await readRunningServer(path)).toBeUndefined();
  await rm(path, { recursive: true });
});

it('a new server is not reported as stopping because an earlier one with the same pid was', async () => {
  const path = await mkdtemp(join(tmpdir(), 'robustmq-control-'));
  const load = () => loadConfig({ set: [`data_path=${path}`, 'log.level=error'] });
  const loaded = load();
  const heard: unknown[] = [];
  const context: Required<RunContext> = {
    environment: { settings: {}, noColor: true, debug: false },
    stopSignal: AbortSignal.abort(),
    shutdownRequested: async () => ({ kind: 'signal', signal: 'SIGTERM' }),
    onHangUp: () => {},
    fail: () => {},
    adopt: () => {},
  };
  const serve = async () => void heard.push(await readRunningServer(path));
  const life = () => runNode({ app: { name: 'test', version: '1', serve }, context, loaded, load });
  await life(); // announces its shutdown when it exits
  await life();
  expect(heard).toEqual([1, 2].map(() => ({ pid: process.pid, addresses: {} })));
  await rm(path, { recursive: true });
});
