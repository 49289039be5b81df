// Brokers report the settings in which they differ, and one command reloads all nodes.

import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { eventually } from '../src/eventually.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

const RULES = '[mqtt.acl]\nrules = ["deny all secret/#", "allow all #"]\n';
const directory = mkdtempSync(join(tmpdir(), 'robustmq-reload-'));
const servers: ServerProcess[] = [];
const fileOf = (node: number) => join(directory, `${node}.toml`);
const run = (node: number, ...args: string[]) => runCommand([...args, '--config', fileOf(node)]);

afterAll(async () => {
  await Promise.all(servers.map((server) => server.end('SIGKILL')));
  rmSync(directory, { recursive: true });
});

it('status names the rules that differ, until reload --all has applied them everywhere', async () => {
  const meta = `127.0.0.1:${await freePort()}`;
  for (const node of [1, 2]) {
    const set = { 'grpc.bind': node === 1 ? meta : `127.0.0.1:${await freePort()}` };
    const settings = {
      node_id: node,
      data_path: join(directory, String(node)),
      advertise_host: '127.0.0.1',
      'meta.peers.1': meta,
      'mqtt.cluster.brokers': 'many',
      ...set,
      ...(node === 2 && { roles: ['broker'] }),
    };
    writeFileSync(
      fileOf(node),
      Object.entries(settings)
        .map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
        .join(''),
    );
    servers.push(new ServerProcess({ args: ['--config', fileOf(node)], set }));
    await servers.at(-1)?.ready();
  }
  appendFileSync(fileOf(1), RULES);
  appendFileSync(fileOf(2), '[mqtt.acl]\nrules = ["denny all #"]\n');
  const partial = await run(1, 'reload', '--all');
  expect(partial.stdout).toMatch(
    /^Node 1: .*applied: mqtt.acl.rules.*\nNode 2: .*not reloaded.*\nReloaded 1 of 2 nodes/s,
  );
  expect(partial.code).toBe(78);
  await eventually(async () => {
    const { stdout } = await run(2, 'status');
    expect(stdout).toContain('this broker differs from node 1 in mqtt.acl.rules. ');
    expect(stdout).not.toContain('secret/#');
  });

  writeFileSync(fileOf(2), readFileSync(fileOf(2), 'utf8').replace(/\[mqtt.acl].*/s, RULES));
  expect((await run(2, 'reload', '--all', '--dry-run')).stdout).toContain('Node 2 would apply mqtt.acl.rules');
  expect(await run(2, 'reload', '--all')).toMatchObject({ code: 0, stdout: expect.stringContaining('2 of 2 nodes') });
  await eventually(async () => expect((await run(1, 'status')).stdout).toMatch(/^(?!.*differs).*"status": "ready"/s));

  await servers[1]?.end('SIGKILL');
  expect(await run(1, 'reload', '--all')).toMatchObject({
    code: 69,
    stdout: expect.stringContaining('Node 2 did not'),
  });
}, 300_000);
