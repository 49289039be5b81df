// Applies files and rolls them back: the examples of the manual, and random ones from the table of settings.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { clusterChanges, isAmong, publicName, publicValue } from '@robustmq/node-runtime';
import { parseFileContents, SETTING_TABLE, settingAt } from '@robustmq/node-runtime/internal';
import { runningBroker } from '@robustmq/roles';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import { ConfiguredServer, type Services, startServices } from './configured-server.js';

let services: Services;
beforeAll(async () => {
  services = await startServices();
});
afterAll(() => services.close());

const result = (outcome: number | string, pattern = /^/) => ({ outcome, text: expect.stringMatching(pattern) });

const ROWS = Object.keys(SETTING_TABLE).filter((key) => SETTING_TABLE[key]?.owner === 'cluster');
const SHARED = ROWS.map((key) => publicName(key.replace(/\.NAME\..*/, '')));
const DOCS = fileURLToPath(new URL('../../../docs', import.meta.url));
const isSecret = ([key]: readonly [string, unknown]): boolean => /^bridges\..*\.(password|headers)/.test(key);

const EXAMPLES = readdirSync(DOCS, { recursive: true, encoding: 'utf8' })
  .filter((page) => page.endsWith('.md'))
  .flatMap((page) =>
    Array.from(readFileSync(join(DOCS, page), 'utf8').matchAll(/```toml\n(.*?)```/gs), ([, text = ''], index) => {
      const all = parseFileContents(page, text, () => {}).map(({ path, value }) => [path.join('.'), value] as const);
      return [`${index + 1} of ${page}`, all.filter(([key]) => isAmong(key, SHARED))] as const;
    }),
  )
  .filter(([, entries]) => !entries.every(isSecret));

it('finds the examples', () => {
  expect(EXAMPLES.map(([name]) => name)).toContain('1 of teams.md');
});

it.each(EXAMPLES)(
  'example %s starts, reloads, applies and rolls back',
  async (_, written) => {
    // Each host is replaced by the local service.
    const entries: typeof written = JSON.parse(
      JSON.stringify(written).replace(/(:\/\/(?:\w+@)?)[^/"]+/g, `$1${services.address}`),
    );
    const shared = Object.fromEntries(entries.filter((one) => !isSecret(one)));
    await using server = await ConfiguredServer.start(Object.fromEntries(entries));
    const started = server.node.loaded;
    expect(await server.run('reload')).toEqual(result(0, /no reloadable setting has changed; it read/));
    expect(await server.apply((await server.run('config export')).text, '--dry-run')).toEqual(
      result(0, /^No setting changes/),
    );
    expect(await server.apply(shared, '')).toEqual(result(0, /^No setting changes.*Revision 1 is stored/s));
    expect(
      await server.apply({
        'mqtt.cluster.message_shards': started.config.mqtt.cluster.message_shards,
        'mqtt.topics.watch': [],
      }),
    ).toEqual(result(0));
    expect(await server.run('config rollback --yes')).toEqual(result(0, /Revision 3 is stored/));
    expect(clusterChanges(started, server.node.loaded)).toEqual([]);
  },
  60_000,
);

const TOPICS = ['acme/a', 'beta/a', 'ann/a', 'payroll/a', 'news', '$share/team/news'];
const FILTERS = ['#', 'acme/#', 'payroll/#', 'news', `\${username}/#`, `\${claim.tenant}/#`];

/** Secrets, earlier forms, and what needs a certificate, a key server or another kind of target. */
const NOT_DRAWN =
  /^(bridges\.NAME\.(password|headers|when|changed|schema|decode|ca|cert|key|alpn|server_name|preset|batch|concurrency|table|columns)|mqtt\.topics\.(streams|share_groups)|kafka\.partitions|mqtt\.auth\.jwt\.jwks_url)$/;

/** The values of the settings whose type and default suggest none. */
const choicesOf = ({ address, jwt, passwordFile }: Services): Record<string, readonly unknown[]> => ({
  'journal.retention_total_bytes': ['1GiB', '2GiB'],
  'journal.retention_bytes': ['1GiB', '2GiB'],
  'mqtt.auth.users': [{}],
  'mqtt.auth.password_file': [passwordFile],
  'mqtt.auth.client_ids': [{ ann: 'other' }, { ann: 'reader' }],
  'mqtt.auth.order': [['jwt', 'certificate', 'password', 'http']],
  'mqtt.auth.jwt.key_file': [jwt['mqtt.auth.jwt.key_file']],
  'mqtt.auth.jwt.algorithms': [['HS256']],
  'mqtt.auth.jwt.issuer': ['us'],
  'mqtt.auth.jwt.audience': ['mqtt'],
  'mqtt.auth.jwt.audience_claim': ['aud'],
  'mqtt.auth.jwt.username_claim': ['sub'],
  'mqtt.auth.jwt.acl_claim': ['acl'],
  'mqtt.auth.jwt.claims': [['tenant']],
  'mqtt.auth.jwt.list_claims': [['tenant']],
  'mqtt.auth.http.url': [`http://${address}/login`],
  'mqtt.auth.http.deny_statuses': [[403]],
  'mqtt.auth.http.acl_field': ['acl'],
  'mqtt.auth.http.claims': [['site']],
  'mqtt.acl.share_rules': [['allow subscribe team/#'], ['allow subscribe other/#']],
  'mqtt.acl.http.url': [`http://${address}/may`],
  'mqtt.acl.http.deny_statuses': [[403]],
  'mqtt.topics.rewrite': [['publish old -> new']],
  'mqtt.topics.auto_subscribe': [['commands']],
  'mqtt.topics.single_identifier_clients': [['old']],
  'mqtt.topics.watch': [[], ['sensors/#']],
  'queues.NAME.filter': ['jobs/#'],
  'queues.NAME.consumers': [['ann'], ['bob'], ['*']],
  'quotas.NAME.users': [['a*']],
  'quotas.NAME.except': [['bob']],
  'quotas.NAME.per': ['client', 'claim.tenant'],
  'streams.NAME.filter': ['logs/#', 'logs/a/#'],
  'streams.NAME.max_bytes': ['64MiB', '128MiB'],
  'streams.NAME.store': ['relaxed', 'memory'],
  'bridges.NAME.url': [`mqtt://${address}`],
  'bridges.NAME.username': ['edge'],
  'bridges.NAME.client_id': ['edge'],
  'bridges.NAME.nodes': [[1]],
  'bridges.NAME.out': [['up/#'], ['-up/debug', 'up/#']],
  'bridges.NAME.in': [['down/#']],
  'bridges.NAME.notify_topic': ['state/edge'],
  'bridges.NAME.trust_origin': [['up/#'], ['-up/notes', 'up/#']],
  'bridges.NAME.max_age': ['1h', '2h'],
});

function drawValue(row: string, prng: Prng): unknown {
  if (row === 'mqtt.acl.rules')
    return Array.from(
      { length: prng.between(1, 4) },
      () => `${prng.pick(['allow', 'allow', 'deny'])} all ${prng.pick(FILTERS)}`,
    );
  const { kind, choices, default: standard, maximum = Number.MAX_SAFE_INTEGER } = settingAt(row.split('.')) ?? {};
  const listed = choicesOf(services)[row] ?? choices;
  if (listed !== undefined) return prng.pick(listed);
  if (kind === 'boolean') return prng.chance(0.5);
  if (kind !== 'number') throw new Error(`add values for ${row}`);
  return publicValue(row, Math.min(maximum, (Number(standard) || 60_000) + prng.between(1, 2)));
}

function drawFile(prng: Prng): Record<string, unknown> {
  const file: Record<string, unknown> = {};
  const add = (row: string) => {
    file[publicName(row).replace('NAME', 'one')] ??= drawValue(row, prng);
  };
  // Few logins and authorizers, so that some changes of the rules need no restart.
  const chanceOf = (row: string) =>
    row === 'mqtt.acl.rules' ? 0.9 : /^mqtt\.(auth|acl)|^bridges/.test(row) ? 0.08 : 0.3;
  for (const row of ROWS) if (!NOT_DRAWN.test(row) && prng.chance(chanceOf(row))) add(row);
  const required = {
    tenant: ['mqtt.auth.jwt.claims'],
    '': ['mqtt.auth.jwt.key_file', 'mqtt.auth.jwt.algorithms'],
    'auth.http': ['mqtt.auth.http.url'],
    'acl.http': ['mqtt.acl.http.url'],
    'queues.': ['queues.NAME.filter', 'queues.NAME.consumers'],
    'quotas.': ['quotas.NAME.max_sessions'],
    'streams.': ['streams.NAME.filter'],
    'bridges.': ['bridges.NAME.url', 'bridges.NAME.out'],
  };
  for (const [text, rows] of Object.entries(required)) if (JSON.stringify(file).includes(text)) rows.forEach(add);
  return file;
}

async function observe(server: ConfiguredServer) {
  const ann = services.login('ann', { tenant: 'acme', iss: 'us', aud: 'mqtt', acl: ['allow all news'] });
  const granted: string[] = [];
  for (const login of [{ username: undefined }, ann])
    for (const topic of TOPICS)
      if ((await server.readable([topic], login)).length > 0) granted.push(`${login.username} ${topic}`);
  const broker = runningBroker(server.node);
  const streams = broker?.streams.status.active
    .filter(({ name }) => name === 'one')
    .map((one) => ({ ...one, sinceMs: 0 }));
  return {
    granted,
    streams,
    settings: server.node.loaded,
    queue: broker?.admin.shareGroups.declaration('one'),
  };
}

type Observed = Awaited<ReturnType<typeof observe>>;

async function expectChange(server: ConfiguredServer, output: string, _from: Observed, to: Observed): Promise<void> {
  const { granted, settings } = await observe(server);
  expect(granted).toEqual(to.granted);
  const differing = (own: Observed['settings']) =>
    clusterChanges(to.settings, own).flatMap(({ key }) => (output.includes(`${key} cannot be lowered`) ? [] : key));
  const restart = /^Afterwards, restart .*/m.exec(output)?.[0];
  expect(differing(settings).filter((key) => !restart?.includes(key.replace(/\.one\..*/, '.one')))).toEqual([]);
  if (restart !== undefined) await server.restart();
  for (const [, command = ''] of output.matchAll(/To reset it, run `(.*?)`/g))
    expect(await server.run(`${command} --yes`)).toEqual(result(0));
  const now = await observe(server);
  expect([differing(now.settings), now.granted]).toEqual([[], to.granted]);
  if (!output.includes('The queue one keeps its jobs')) expect(now.queue).toEqual(to.queue);
  if (!output.includes('stream one stays on disk')) expect(now.streams).toEqual(to.streams);
}

const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 6) }, (_, index) => index + 1);

it.each(SEEDS)(
  'an apply equals a start with the file, and a rollback undoes it: seed %i',
  async (seed) => {
    const prng = createPrng(seed);
    const { 'mqtt.cluster.message_shards': _, ...a } = drawFile(prng); // an apply cannot lower it
    const b = drawFile(prng);
    await using reference = await ConfiguredServer.start(b);
    await using server = await ConfiguredServer.start(a);
    const [ofA, ofB] = [await observe(server), await observe(reference)];
    expect(await server.apply(a)).toEqual(result(0));
    const applied = await server.apply(b);
    expect(applied).toEqual(result(0));
    await expectChange(server, applied.text, ofA, ofB);
    const rolledBack = await server.run('config rollback --yes');
    expect(rolledBack).toEqual(result(0));
    await expectChange(server, rolledBack.text, ofB, ofA);
  },
  120_000,
);
