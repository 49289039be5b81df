// The certificates of a node at startup, at a reload and in `config check`.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from '@jest/globals';
import { createLogger, Health, loadConfig } from '@robustmq/node-runtime';
import { loadClusterTls } from '@robustmq/node-runtime/tls';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { checkConfig } from '../../src/config-check/config-check.js';
import { watchGrpcCertificates } from '../../src/node/certificate-files.js';
import { tlsProblems } from '../../src/reload/reload-report.js';
import { Reloader } from '../../src/reload/reloader.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-acceptance-'));
afterAll(() => rmSync(directory, { recursive: true }));
const at = (name: string) => join(directory, name);

function issue(name: string, ca?: string, { host = 'node1', usage = 'serverAuth,clientAuth' } = {}): void {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -out ${name}.pem -keyout ${name}.key`;
  const signing = ` -CA ${ca}.pem -CAkey ${ca}.key -addext subjectAltName=DNS:${host} -addext extendedKeyUsage=${usage}`;
  execFileSync('openssl', (request + (ca ? signing : '')).split(' '), { cwd: directory, stdio: 'ignore' });
}

for (const ca of ['old-ca', 'new-ca']) issue(ca);
issue('old', 'old-ca');
issue('new', 'new-ca');
issue('server-only', 'old-ca', { usage: 'serverAuth' });
issue('client-only', 'old-ca', { usage: 'clientAuth' });
issue('misnamed', 'old-ca', { host: 'node2' });

function install(name: string, authorities = ['old-ca']): void {
  for (const type of ['pem', 'key']) writeFileSync(at(`node.${type}`), readFileSync(at(`${name}.${type}`)));
  writeFileSync(at('ca.pem'), authorities.map((ca) => readFileSync(at(`${ca}.pem`))).join(''));
}

const pair = (table: string) => [`${table}.cert=${at('node.pem')}`, `${table}.key=${at('node.key')}`];
const GRPC = [...pair('grpc.tls'), `grpc.tls.ca=${at('ca.pem')}`, 'advertise_host=node1'];
const load = (set: readonly string[]) => loadConfig({ set: [`data_path=${at('data')}`, ...set] });
const check = (set: readonly string[]) =>
  checkConfig({ app: { name: 'test', version: '0' }, loaded: load(set) }, () => {});

async function start() {
  const loaded = load(GRPC);
  const { config } = loaded;
  const [health, tls] = [new Health({ checks: [] }), await loadClusterTls(config)];
  const log = { ...createLogger({ log: config.log }), ...nullLogger, child: () => log } as never;
  const context = { onHangUp: () => {} };
  const node = {
    config,
    loaded,
    tls,
    clock: systemClock,
    log,
    health,
    context,
    reloadable: [],
    settings: { effective: loaded, requested: loaded, own: loaded },
    facts: {},
  };
  const watching = await watchGrpcCertificates(node);
  const reloader = new Reloader(node, () => loaded);
  return {
    node,
    reloader,
    reload: (cause: string) => reloader.reload(cause),
    uses: (name: string) => tls?.pem.cert.equals(readFileSync(at(`${name}.pem`))),
    [Symbol.dispose]: () => watching?.[Symbol.dispose](),
  };
}

const degraded = (why: RegExp) => ({
  status: 'ready',
  checks: { reload: { ok: true, degraded: true, detail: expect.stringMatching(why) } },
});
const HEALTHY = { status: 'ready', checks: { reload: { ok: true } } };

it.each([
  ['new', /a node that trusts .*ca\.pem refuses the certificate/],
  ['server-only', /lacks the extended key usage clientAuth/],
  ['client-only', /lacks the extended key usage serverAuth/],
  ['misnamed', /advertises node1, for which .* is not valid.*set advertise_host/],
])('the certificate "%s" fails the check and a reload, but starts with a problem', async (name, why) => {
  install('old');
  await check(GRPC);
  using running = await start();
  install(name);
  await expect(check(GRPC)).rejects.toThrow(why);
  expect((await running.reload('test')).failures).toEqual([expect.stringMatching(why)]);
  expect([running.uses('old'), await running.node.health.report()]).toEqual([true, degraded(why)]);

  using restarted = await start();
  expect([restarted.uses(name), await restarted.node.health.report()]).toEqual([true, degraded(why)]);
  expect(tlsProblems(restarted.reloader.files).unusable).toHaveLength(1);

  install('old');
  for (const { reload, node, uses } of [running, restarted]) {
    await reload('test');
    expect([uses('old'), await node.health.report()]).toEqual([true, HEALTHY]);
  }
});

it('each step of a change of the CA is reloaded', async () => {
  install('old');
  using running = await start();
  const both = ['old-ca', 'new-ca'];
  for (const [name, authorities] of [
    ['old', both],
    ['new', both],
    ['new', ['new-ca']],
  ] as const) {
    install(name, [...authorities]);
    await running.reload('test');
    expect([running.uses(name), await running.node.health.report()]).toEqual([true, HEALTHY]);
  }
});

it('a problem that the files in use have too does not block their renewal', async () => {
  install('misnamed');
  using running = await start();
  issue('renewed', 'old-ca', { host: 'node2' });
  install('renewed');
  await running.reload('test');
  expect(running.uses('renewed')).toBe(true);
});

it.each(['http.tls', 'mqtt.listeners.tls', 'kafka.tls'])(
  '`config check` applies the same step to %s',
  async (table) => {
    const set = [
      'kafka.tls.advertise=node1:18883',
      ...pair(table),
      ...(table === 'http.tls' ? [] : [`${table}.bind=127.0.0.1:18883`]),
    ];
    install('server-only');
    await check(set);
    install('client-only');
    await expect(check(set)).rejects.toThrow('lacks the extended key usage serverAuth');
  },
);
