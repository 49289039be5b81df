// Runs the manual's recipe for three brokers on etcd and PostgreSQL, including backup and restore.

import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { hasPostgres, PostgresServer } from '../../../packages/storage-adapter/test/postgres-server.js';
import { skipAloud, until } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups } from '../src/clients.js';
import { installWith } from '../src/installed-program.js';
import { blocksIn, commandsIn, Reader, type Typed } from '../src/manual.js';
import { freePort, repositoryRoot } from '../src/server-process.js';

const SAMPLE = 'replace-this-with-a-long-random-text';
const PAGE = 'docs/backends.md';
const BACKUP_PAGE = 'docs/reference/backup.md';
const READY = /"msg":"ready"/;
const isInstalled = hasPostgres && spawnSync('etcd', ['--version']).error === undefined;
if (!isInstalled) skipAloud('three brokers on etcd and PostgreSQL', 'one of the two is not installed');

afterEach(cleanUp);

(isInstalled ? it : it.skip)(
  'three brokers serve, and continue after a restore of PostgreSQL alone and of both stores',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-recipe-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const postgres = await PostgresServer.start();
    cleanups.push(() => postgres.stop());
    const bin = dirname(await installWith('pg', directory, 'broker-only'));
    const env = {
      PATH: `${bin}:${process.env['PATH']}`,
      HOME: directory,
      PGPORT: `${postgres.port}`,
      ETCDCTL_API: '3',
    };
    const reader = new Reader({ root: repositoryRoot, directory, env });
    const background = (typed: Typed) => {
      cleanups.push(() => typed.end('SIGKILL'));
      return typed;
    };

    const [etcdAt, peer] = [`127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    const member = `--data-dir=etcd --initial-cluster=default=${peer} --initial-advertise-peer-urls=${peer}`;
    const listen = `--listen-peer-urls=${peer} --listen-client-urls=http://${etcdAt} --advertise-client-urls=http://${etcdAt}`;
    const etcd = background(reader.run(`exec etcd ${member} ${listen}`));

    const own: Record<string, string> = { 'db.example.net': '127.0.0.1', 'etcd1.example.net:2379': etcdAt };
    const file = blocksIn(repositoryRoot, PAGE).find(({ text }) => text.includes('advertise_host'))?.text ?? '';
    const nodes = [1, 2, 3];
    for (const node of nodes) {
      const [grpc, mqtt] = [await freePort(), await freePort()];
      own[`-h node${node}.example.net`] = `-h 127.0.0.1 -p ${mqtt}`;
      const text = file
        .replace('node_id = 1', `node_id = ${node}`)
        .replace('node1.example.net', '127.0.0.1')
        .replace('/var/lib/robustmq', join(directory, `${node}/data`))
        .replace('0.0.0.0:1228', `127.0.0.1:${grpc}`)
        .replace('db.example.net:5432', `127.0.0.1:${postgres.port}`)
        .replace(/etcd\d\.example\.net:2379/g, etcdAt);
      const listeners = `[mqtt.listeners]\ntcp.bind = "127.0.0.1:${mqtt}"\nws.bind = "off"\n[http]\nbind = "127.0.0.1:0"\n`;
      await mkdir(join(directory, `${node}`));
      await writeFile(
        join(directory, `${node}/robust-server.toml`),
        text.replace(SAMPLE, 'a secret of this test alone') + listeners,
      );
    }
    const at = (node: number) => ({
      own: {
        'broker-only ': `ROBUSTMQ_CONFIG=${node}/robust-server.toml broker-only `,
      },
      input: 'PASSWORD\n',
    });
    const type = (beginning: string) => reader.type(PAGE, beginning, { own });
    const typeBackup = (beginning: string) => reader.type(BACKUP_PAGE, beginning, { own });
    const start = () =>
      Promise.all(nodes.map((node) => background(reader.begin(PAGE, 'broker-only start', at(node))).until(READY)));
    const stop = () => Promise.all(nodes.map((node) => reader.type(BACKUP_PAGE, 'broker-only stop', at(node))));
    const losses = async () => {
      const typed = reader.run('broker-only losses list --config 1/robust-server.toml');
      await typed.ended;
      return typed.output;
    };
    const expectDelivery = async (payload: string) => {
      await reader.type(PAGE, 'mosquitto_pub', { own: { ...own, 'it works': payload } });
      const received = background(reader.begin(PAGE, 'mosquitto_sub -h node3', { own: { ...own, '-C 1': '' } }));
      await received.until(new RegExp(payload));
      await received.end();
      return received.output;
    };

    await type('psql -h db.example.net -U postgres');
    await start();
    await until(
      async () => (await reader.type(PAGE, 'broker-only nodes list', at(1))).match(/ ready$/gm)?.length === 3,
    );
    await reader.type(PAGE, 'broker-only users add', at(1));
    await type('mosquitto_sub -h node1');
    await type('mosquitto_pub');
    expect(await type('mosquitto_sub -h node3')).toBe('it works\n');

    await reader.type(PAGE, 'mosquitto_pub', { own: { ...own, 'it works': 'queued before the backup' } });
    await typeBackup('etcdctl');
    await typeBackup('pg_dump');
    await expectDelivery('lost by the restore');
    await stop();
    await typeBackup('pg_restore');
    await start();
    expect(await losses()).toMatch(/^1 messages of mqtt\/default\/messages\/0, offsets 2 to 2, .* postgres lost them/m);
    await expectDelivery('after a restore of PostgreSQL');

    await stop();
    await etcd.end();
    await reader.run(`rm -r etcd && etcdctl snapshot restore etcd.snapshot ${member}`).ended;
    background(reader.run(`exec etcd ${member} ${listen}`));
    await typeBackup('pg_restore');
    await typeBackup('psql -h db.example.net -U robustmq');
    await start();
    expect(await expectDelivery('after a restore of both')).toContain('queued before the backup');

    const recipe = commandsIn(repositoryRoot, PAGE).filter((command) => /^(psql|broker-only|mosquitto_)/.test(command));
    expect(recipe.filter((command) => !reader.typed.has(`${PAGE}: ${command}`))).toEqual([]);
    const commands = commandsIn(repositoryRoot, BACKUP_PAGE);
    expect(commands.filter((command) => !reader.typed.has(`${BACKUP_PAGE}: ${command}`))).toEqual([]);
  },
  300_000,
);
