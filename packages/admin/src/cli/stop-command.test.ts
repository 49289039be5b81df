import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { loadConfig, openDataDirectory } from '@robustmq/node-runtime';
import { nodeDisk } from '@robustmq/wal';
import { stopCommand } from './stop-command.js';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-stop-'));
});
afterEach(async () => {
  jest.restoreAllMocks();
  await rm(directory, { recursive: true });
});

function stop(set: string[], { signal = new AbortController().signal, print = (_line: string) => {} } = {}) {
  const context = {
    load: () => loadConfig({ set }),
    print,
    result: () => undefined,
    auditOffline: async () => {},
    stop: signal,
  };
  return stopCommand({}, context as never); // a local stop needs no client
}

it('succeeds for a stopped server, but not for a directory that does not exist', async () => {
  expect(await stop([`data_path=${directory}`])).toBeUndefined();
  await expect(stop([`data_path=${directory}/typo`])).rejects.toMatchObject({ code: 'NO_ANSWER' });
});

it('fails if the configured server responds from another machine', async () => {
  const status = JSON.stringify({ status: 'ready', node: 1, pid: 1, dataPath: directory });
  const server = createServer((_request, response) => response.end(status)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const outcome = stop([`data_path=${directory}`, `http.bind=${address}`]).finally(() => server.close());
  await expect(outcome).rejects.toThrow(`the server at ${address} runs on another machine`);
});

it('an interruption says whether the server was signalled', async () => {
  await using _held = await openDataDirectory(
    { path: directory, clusterName: 'test', nodeId: 1 },
    { disk: nodeDisk() },
  );
  const kill = jest.spyOn(process, 'kill').mockReturnValue(true);
  const [before, after] = [new AbortController(), new AbortController()];
  const cancelled = stop([`data_path=${directory}`], { signal: before.signal });
  before.abort();
  await expect(cancelled).rejects.toThrow('interrupted; the server was not stopped');
  const late = stop([`data_path=${directory}`], { signal: after.signal, print: () => after.abort() });
  await expect(late).rejects.toThrow(`process ${process.pid} was already asked to stop`);
  expect(kill.mock.calls.filter(([, signal]) => signal === 'SIGTERM')).toHaveLength(1);
});
