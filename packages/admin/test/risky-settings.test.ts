// Every setting that has a risk, through each way in which settings change. One file has all edits, so that a server
// starts only a few times.

import { execFileSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { hashPassword } from '@robustmq/mqtt-broker';
import { changedSettings, publicName } from '@robustmq/node-runtime';
import { RISKS, SETTING_TABLE } from '@robustmq/node-runtime/internal';
import { freePort } from '../../storage-adapter/test/servers.js';
import { ConfiguredServer, type Services, startServices } from './configured-server.js';

/**
 * What happens to an edit that nobody has confirmed. `config apply` refuses all of them.
 *
 *                 reload and SIGHUP   start and `config check`
 *   time          refuse              hold it back
 *   timeAtStart   hold it back        hold it back
 *   refused       refuse              apply and log it
 *   logged        accept              apply and log it
 *   accepted      accept              apply it
 */
type Outcome = 'time' | 'timeAtStart' | 'refused' | 'logged' | 'accepted';
/** The value before and after the edit. Undefined omits the setting. `table` has other settings of its named table. */
type Edit = readonly [before: unknown, after: unknown, table?: object];

let services: Services;
let hash = '';
const fileOf = (name: string) => join(dirname(services.passwordFile), name);

beforeAll(async () => {
  services = await startServices();
  hash = await hashPassword('secret');
  copyFileSync(services.passwordFile, fileOf('other'));
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=node'.split(' ');
  execFileSync('openssl', [...request, '-out', fileOf('cert'), '-keyout', fileOf('key')], { stdio: 'ignore' });
});
afterAll(() => services.close());

function editsOf(): Record<Outcome, Record<string, Edit>> {
  const { address, passwordFile, jwt } = services;
  const omitted = (before: unknown, table?: object): Edit => [before, undefined, table ?? {}];
  const inbound = { in: ['down/#'] };
  // A certificate and its key can only go together, so they share a bridge.
  const secure = { url: `mqtts://${address}`, name: 'secure' };
  return {
    time: {
      'journal.retention_ms': ['30d', '3d'],
      'streams.NAME.retention_ms': ['30d', '3d'],
      'bridges.NAME.max_age': [undefined, '3d'],
    },
    timeAtStart: {
      'mqtt.presence.offline_expiry_seconds': ['30d', '3d'],
      'mqtt.limits.retained_max_age_seconds': [undefined, '3d'],
      'mqtt.limits.session_expiry_max_seconds': ['30d', '3d'],
    },
    refused: {
      'journal.retention_total_bytes': [undefined, '1GiB'],
      'journal.retention_bytes': ['2GiB', '1GiB'],
      'streams.NAME.max_bytes': ['2GiB', '1GiB'],
      'streams.NAME.store': ['strict', 'relaxed'],
      'bridges.NAME.client_id': ['old', 'new', inbound],
      'bridges.NAME.clean_session': [false, true, inbound],
      'bridges.NAME.max_qos': [1, 0],
      'bridges.NAME.out': [['up/#'], ['-up/debug', 'up/#']],
      'bridges.NAME.in': [['down/#'], ['-down/debug', 'down/#']],
      'mqtt.acl.default': ['allow', 'deny'],
      'mqtt.auth.password_file': [passwordFile, fileOf('other')],
      'mqtt.auth.certificate_username': omitted('common_name'),
      'mqtt.auth.psk_username': omitted('identity'),
      'mqtt.auth.order': [
        ['certificate', 'password', 'jwt', 'http'],
        ['certificate', 'jwt', 'password', 'http'],
      ],
      'mqtt.auth.jwt.jwks_url': [undefined, `http://${address}/keys`],
      'mqtt.auth.jwt.key_file': omitted(jwt['mqtt.auth.jwt.key_file']),
      'mqtt.auth.jwt.algorithms': [['HS256'], ['ES256']],
      'mqtt.auth.jwt.issuer': ['old', 'new'],
      'mqtt.auth.jwt.audience': ['old', 'new'],
      'mqtt.auth.jwt.audience_claim': [undefined, 'client_id'],
      'mqtt.auth.jwt.username_claim': [undefined, 'name'],
      'mqtt.auth.jwt.acl_claim': [undefined, 'acl'],
      'mqtt.auth.jwt.claims': [['site'], ['site', 'groups']],
      'mqtt.auth.jwt.list_claims': [undefined, ['groups']],
      'mqtt.auth.http.url': [`http://${address}/old`, `http://${address}/new`],
      'mqtt.auth.http.acl_field': [undefined, 'acl'],
      'mqtt.auth.http.claims': [undefined, ['site']],
    },
    logged: {
      'mqtt.acl.rules': [['deny all payroll', 'allow all #'], ['allow all #']],
      'mqtt.acl.subscriptions': ['part', 'whole'],
      'mqtt.acl.share_rules': [undefined, ['allow subscribe team/#']],
      'mqtt.acl.http.url': [`http://${address}/old`, `http://${address}/new`],
      'mqtt.acl.http.deny_statuses': [[403], [403, 404]],
      'mqtt.limits.max_queued_messages': [2000, 1000],
      'mqtt.limits.max_queued_bytes': ['2MiB', '1MiB'],
      'queues.NAME.consumers': [['ann', 'bob'], ['ann']],
      'streams.NAME.filter': omitted('removed/#'),
      'bridges.NAME.url': omitted(`mqtt://${address}`),
    },
    accepted: {
      'mqtt.auth.anonymous': omitted('nowhere'),
      'mqtt.auth.users': [{ ann: hash, bob: hash }, { ann: hash }],
      'mqtt.auth.client_ids': omitted({ ann: 'pump' }),
      'mqtt.cluster.message_shards': [1, 2],
      'mqtt.topics.delay_max_seconds': omitted('1h'),
      'mqtt.topics.max_delayed_messages': omitted(100),
      'mqtt.topics.max_delayed_bytes': omitted('1MiB'),
      'mqtt.limits.connects_per_second': omitted(100),
      'mqtt.limits.connects_per_second_per_address': omitted(100),
      'mqtt.limits.messages_per_second': omitted(100),
      'mqtt.limits.bytes_per_second': omitted(1_000_000),
      'mqtt.limits.max_keep_alive_seconds': omitted('1h'),
      'mqtt.limits.max_burst_bytes': omitted('64KiB'),
      'mqtt.limits.max_burst_ms': omitted('1ms'),
      'mqtt.limits.max_unread_bytes': omitted('64KiB'),
      'mqtt.limits.max_packet_bytes': omitted('64KiB'),
      'mqtt.limits.max_connect_packet_bytes': omitted('4KiB'),
      'mqtt.limits.connect_timeout_ms': omitted('2s'),
      'mqtt.limits.max_sessions': omitted(100),
      'mqtt.limits.max_subscriptions': omitted(10),
      'mqtt.limits.max_topic_levels': omitted(10),
      'mqtt.limits.max_topic_bytes': omitted('256B'),
      'mqtt.limits.max_retained_messages': omitted(100),
      'mqtt.limits.max_retained_bytes': omitted('1MiB'),
      'mqtt.flapping.max_disconnects': omitted(5),
      'quotas.NAME.messages_per_second': omitted(100, { max_sessions: 5 }),
      'quotas.NAME.bytes_per_second': omitted(1_000_000, { max_sessions: 5 }),
      'quotas.NAME.stored_per_day_bytes': omitted('1GiB', { max_sessions: 5 }),
      'quotas.NAME.max_connections': omitted(5, { max_sessions: 5 }),
      'quotas.NAME.max_sessions': omitted(5, { max_connections: 5 }),
      'bridges.NAME.username': omitted('edge'),
      'bridges.NAME.ca': omitted(fileOf('cert'), secure),
      'bridges.NAME.cert': omitted(fileOf('cert'), secure),
      'bridges.NAME.key': omitted(fileOf('key'), secure),
    },
  };
}

interface Row {
  readonly outcome: Outcome;
  /** The name in messages: that of the setting, or of its table if the edit removes that. */
  readonly key: string;
  readonly before: object;
  readonly after: object;
}

function rowFor(outcome: Outcome, declared: string, [before, after, table]: Edit): Row {
  const [kind = '', , setting = ''] = declared.split('.');
  const { name = setting, ...others }: Record<string, unknown> = { ...table };
  const key = publicName(declared).replace('NAME', String(name));
  const required: Record<string, object> = {
    streams: { filter: `${name}/#` },
    bridges: { url: `mqtt://${services.address}`, out: [`${name}/#`] },
  };
  const rest = Object.entries({ ...required[kind], ...others }).map(([one, value]) => [
    `${kind}.${name}.${one}`,
    value,
  ]);
  const fileWith = (value: unknown) => ({ ...Object.fromEntries(rest), ...(value !== undefined && { [key]: value }) });
  const isRemoval = SETTING_TABLE[declared]?.removes !== undefined;
  return {
    outcome,
    key: isRemoval ? `${kind}.${name}` : key,
    before: fileWith(before),
    after: isRemoval ? {} : fileWith(after),
  };
}

const allRows = (): Row[] =>
  Object.entries(editsOf()).flatMap(([outcome, edits]) =>
    Object.entries(edits).map(([key, edit]) => rowFor(outcome as Outcome, key, edit)),
  );

const keysOf = (...outcomes: Outcome[]): string[] =>
  allRows().flatMap(({ outcome, key }) => (outcomes.includes(outcome) ? key : []));
const ALL: Outcome[] = ['time', 'timeAtStart', 'refused', 'logged', 'accepted'];

/** Returns the settings of the table that the part of the text names. */
function namedIn(text: string, part = /(.*)/s): string[] {
  const words = part.exec(text)?.[1]?.split(/[\s,;]+/) ?? [];
  return keysOf(...ALL).filter((key) => words.some((word) => `${word}.`.startsWith(`${key}.`)));
}

it('has a row for every setting with a risk', () => {
  const risky = Object.entries(SETTING_TABLE).flatMap(([key, row]) => (RISKS.some((risk) => row[risk]) ? key : []));
  const rows = Object.values(editsOf()).flatMap(Object.keys);
  // abandoned-inbound-queues.ts has the risk of a client id.
  expect(rows.sort()).toEqual([...risky, 'bridges.NAME.client_id'].sort());
});

const REFUSAL = /the edit of (.*?) may delete messages/;
const HELD_BACK = /([^;:\n]*) keep their longer value/;
const LOGGED = /a start applies these edits.*?: (.*)/;

describe.each(['a single server', 'a cluster'])('On %s', (layout) => {
  const servers: ConfiguredServer[] = [];
  let server: ConfiguredServer;
  /** Each edit raises the number, because it cannot be lowered again. */
  let shards = 1;
  const fileWith = (...edited: Outcome[]): Record<string, unknown> => ({
    ...Object.assign({}, ...allRows().map((row) => (edited.includes(row.outcome) ? row.after : row.before))),
    'mqtt.cluster.message_shards': edited.length > 0 ? ++shards : shards,
  });
  const changedSince = (before: typeof server.node.config, now = server.node.settings.requested.config) =>
    namedIn(changedSettings(before, now).join());
  const undo = async () => {
    server.write(fileWith());
    expect(await server.run('reload --yes')).toMatchObject({ outcome: 0 });
  };

  beforeAll(async () => {
    const start = async (...flags: string[]) => {
      server = await ConfiguredServer.start(fileWith(), flags);
      servers.push(server);
    };
    if (layout === 'a single server') return await start();
    // The edits go to the second broker, while the first keeps its file.
    const address = `127.0.0.1:${await freePort()}`;
    const joining = ['grpc.secret=a-secret-of-this-test-0123456789-abcdefgh', `join=${address}`];
    await start(...joining, `grpc.bind=${address}`, 'meta.bootstrap=true');
    await start(...joining, 'roles=broker');
  }, 60_000);
  afterAll(async () => {
    for (const one of servers.reverse()) await one[Symbol.asyncDispose]();
  }, 60_000);

  it('`config apply` refuses each edit', async () => {
    // The node's own `nowhere` would stay.
    const { outcome, text } = await server.apply({ ...fileWith(...ALL), 'mqtt.auth.anonymous': 'nowhere' }, '');
    const expected = keysOf(...ALL).filter((key) => key !== 'mqtt.auth.anonymous');
    expect({ outcome, keys: namedIn(text, /without a confirmation: (.*)/s) }).toEqual({
      outcome: 'NOT_SAFE',
      keys: expected,
    });
  }, 60_000);

  it.each([
    ['`reload`', async () => (await server.run('reload')).text],
    ['SIGHUP', () => server.node.reloader.reload('SIGHUP').then(({ say }) => say, String)],
  ])(
    '%s refuses the edits that delete or lock out, and with them all others',
    async (_, reload) => {
      const { config } = server.node.settings.requested;
      server.write(fileWith(...ALL));
      expect(namedIn(await reload(), REFUSAL)).toEqual(keysOf('time', 'refused'));
      expect(changedSince(config)).toEqual([]);
      expect((await server.node.health.report()).checks['reload']).toMatchObject({ degraded: true });

      server.write(fileWith('timeAtStart', 'logged', 'accepted'));
      expect(namedIn(await reload(), HELD_BACK)).toEqual(keysOf('timeAtStart'));
      expect(changedSince(config)).toEqual(keysOf('logged', 'accepted'));
      await undo();
    },
    60_000,
  );

  it('`config check` says what a start would hold back and apply', async () => {
    server.write(fileWith(...ALL));
    const { outcome, text } = await server.run('config check');
    expect([outcome, namedIn(text, HELD_BACK), namedIn(text, LOGGED)]).toEqual([
      0,
      keysOf('time', 'timeAtStart'),
      keysOf('refused', 'logged'),
    ]);
  }, 60_000);

  it('a start holds back each shorter time limit until it is confirmed, and logs the others', async () => {
    const { config } = server.node.settings.requested;
    const restartWith = async (file: Record<string, unknown>) => {
      server.write(file);
      server.warnings.length = 0;
      await server.restart();
      return changedSince(config, server.node.config);
    };
    const file = fileWith(...ALL);
    const applied = keysOf('refused', 'logged', 'accepted');
    expect(await restartWith(file)).toEqual(applied);
    expect(namedIn(server.warnings.join('\n'), LOGGED)).toEqual(keysOf('refused', 'logged'));
    const { text } = await server.run('status --no-json');
    expect(namedIn(text, /the shorter (.*?) is held back.*reload --yes/s)).toEqual(keysOf('time', 'timeAtStart'));

    expect(await server.run('reload')).toMatchObject({ outcome: 0 });
    const otherValues = keysOf('time', 'timeAtStart').map((key) => `${key}=2d`);
    expect(await restartWith({ ...file, confirm: otherValues })).toEqual(applied);
    const confirm = keysOf('time').map((key) => `${key}=72h`);
    expect(await restartWith({ ...file, confirm })).toEqual([...keysOf('time'), ...applied]);
    expect(await server.run('reload --yes')).toMatchObject({ outcome: 0 });
    expect(await restartWith(file)).toEqual(keysOf(...ALL));
  }, 180_000);
});
