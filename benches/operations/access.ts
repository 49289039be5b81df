// Measures the server's CPU time for logins with claims, and for changes of users, rules and settings beside connected
// devices, with a small fleet and with one ten times as large. Names are long and not ASCII, and topics are deep.

import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Broker, LAUNCHER, robustmq } from '../brokers.js';
import { cpuMicroseconds, freePort, pinToClientCore, poll } from '../processes.js';
import { concurrently, connectPacket, openClient, publishPacket, subscribePacket } from '../raw-clients.js';
import { EARLIER, OURS, type Row, Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';
import { median } from '../statistics.js';

const STEPS = {
  generate: 'baseline: add the users with generated passwords',
  import: 'import the users with hashes and 12 claims',
  plainLogin: 'baseline: connect and subscribe without claims',
  login: 'connect and subscribe with claims',
  plainPublish: 'baseline: publish under a rule with the user name',
  publish: 'publish under a rule with claims',
  page: 'baseline: a page of users',
  search: 'search for one user',
  previewClaims: "preview a change of one user's claims",
  setClaims: "change one user's claims, with If-Match",
  previewRules: "preview one tenant's rule set",
  setRules: "change one tenant's rule set, with If-Match",
  previewFleetRules: 'preview a rule set with one rule for each device',
  setFleetRules: 'store that rule set',
  reload: 'baseline: reload an unchanged file',
  previewReload: 'preview a reload of the rules',
  reloadRules: 'reload the rules',
  reloadLogins: 'reload the logins',
  check: 'config check',
  setFleetClaims: 'change the claims of all users with `users provision`',
  erase: "reload a stream's retention of one second, and delete its messages",
} as const;
type Step = keyof typeof STEPS;

const NAMES = Object.keys(STEPS) as Step[]; // an object literal has no other keys
/** The connected devices. Half of them have claims. */
const DEVICES = { small: 100, large: 1000 } as const;
const SIZES = ['small', 'large'] as const;
const USERS_PER_DEVICE = 5;
const TENANTS = 20;
const MESSAGES_PER_DEVICE = 10;
const REPEATS = 3;
/** A change is followed by work in the background, such as the check of all subscriptions. */
const IDLE = { windowMs: 20, microsecondsMax: 1000 } as const;

const PASSWORD = 'pässwörd';
const LEVELS = 'größe/温度/halle-7/linie-3/zelle-12/achse-4/motor/lager/außen';
const userOf = (kind: string, i: number): string => `${kind}-Überwachungsgerät-東京第三工場-Fertigungsstraße-${i}`;
const tenantOf = (i: number): string => `Müller-株式会社-${i % TENANTS}`;
const claimsOf = (i: number, edition = 0): Record<string, string> => ({
  ...Object.fromEntries(Array.from({ length: 10 }, (_, n) => [`merkmal${n}`, `Ausführung-標準-${n}-${edition}`])),
  tenant: tenantOf(i),
  site: `Köln-${i}`,
});

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  pinToClientCore();
  const devicesOf = (size: (typeof SIZES)[number]): number => DEVICES[size] / (quick ? 20 : 1);
  const rows = NAMES.flatMap((name) =>
    SIZES.map((size): [string, Row] => [
      `${name} ${size}`,
      { title: `${STEPS[name]}, ${devicesOf(size).toLocaleString('en-US')} devices (CPU ms)` },
    ]),
  );
  const samples = new Samples(Object.fromEntries(rows), rounds);
  const builds = [{ name: OURS, launcher: LAUNCHER }, ...(earlier ? [{ name: EARLIER, launcher: earlier }] : [])];
  for (const [{ name, launcher }, round] of interleave(builds, rounds))
    for (const size of SIZES)
      await attempt(`${name}, access with a ${size} fleet`, () =>
        measure(launcher, devicesOf(size), scratch, (step, ms) => samples.recorder(name, round)(`${step} ${size}`, ms)),
      );
  const growth = NAMES.map((name) => `- ${STEPS[name]}: ${samples.quotient(`${name} large`, `${name} small`)}`);
  return {
    markdown: [
      '### Changes of access',
      samples.byRow(),
      'The cost with ten times the devices and users:',
      growth.join('\n'),
    ].join('\n\n'),
    comparison: samples.comparison(),
  };
}

function settingsWith(keyFile: string, { rule = 0, issuer = 0, retention = '' }): string {
  const rules = [
    `deny publish \${claim.tenant}/\${claim.site}/gesperrt-${rule}/#`,
    `allow all \${claim.tenant}/\${claim.site}/#`,
    `allow all geräte/\${username}/#`,
  ];
  const jwt = `{ key_file = "${keyFile}", algorithms = ["HS256"], issuer = "login-${issuer}" }`;
  const stream = retention && `streams.archiv = { filter = "geräte/#", retention = "${retention}" }`;
  return `mqtt.acl.rules = ${JSON.stringify(rules)}\nmqtt.auth.jwt = ${jwt}\n${stream}\n`;
}

async function measure(
  launcher: string,
  devices: number,
  scratch: string,
  record: (step: Step, ms: number) => void,
): Promise<void> {
  const http = `127.0.0.1:${await freePort()}`;
  const file = join(scratch, 'access.toml');
  // Until a login exists, the server admits the anonymous client that waits for its start.
  writeFileSync(file, '');
  const kind = robustmq([`http.bind=${http}`], launcher);
  const broker = await Broker.start({
    ...kind,
    command: async (port, directory) => [...(await kind.command(port, directory)), '--config', file],
  });
  const command = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(launcher, [...args, '--data-path', broker.directory])).stdout;
  const { token } = JSON.parse(await command('tokens', 'add', 'bench', '--role', 'admin', '--json'));
  const request = async (method: string, path: string, body?: object, headers = {}): Promise<Response> => {
    const response = await fetch(`http://${http}/api/v2${path}`, {
      method,
      headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', ...headers },
      ...(body && { body: JSON.stringify(body) }),
    });
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
    await response.clone().arrayBuffer();
    return response;
  };
  const isIdle = async (): Promise<boolean> =>
    (await cpuMicroseconds([broker.process], () => sleep(IDLE.windowMs))) < IDLE.microsecondsMax;
  const time = async (step: Step, work: (repeat: number) => Promise<unknown>, repeats = REPEATS): Promise<void> => {
    const microseconds: number[] = [];
    for (let repeat = 1; repeat <= repeats; repeat++) {
      const untilIdle = () => work(repeat).then(() => poll('an idle server', isIdle));
      microseconds.push(await cpuMicroseconds([broker.process], untilIdle));
    }
    record(step, median(microseconds) / 1000);
  };

  const indexes = Array.from({ length: (devices * USERS_PER_DEVICE) / 2 }, (_, i) => i);
  const [list, output] = [join(scratch, 'users.csv'), join(broker.directory, 'passwords.csv')];
  writeFileSync(list, indexes.map((i) => `${userOf('alt', i)}\n`).join(''));
  await time('generate', () => command('users', 'provision', list, '--output', output), 1);
  const passwords = readFileSync(output, 'utf8')
    .split(/\r?\n/)
    .slice(1)
    .map((row) => row.split(',')[1]);
  const claims = Object.keys(claimsOf(0));
  const hashOf = (salt: string): string => createHash('sha256').update(`${PASSWORD}${salt}`).digest('hex');
  const rows = indexes.map((i) => [userOf('neu', i), hashOf(`salz${i}`), `salz${i}`, ...Object.values(claimsOf(i))]);
  writeFileSync(list, [['user_id', 'password_hash', 'salt', ...claims], ...rows].map((row) => `${row}\n`).join(''));
  const flags = ['--hash', 'sha256', '--salt-position', 'suffix', '--user-id-type', 'username'];
  const columns = claims.flatMap((name) => ['--claim-column', name]);
  await time('import', () => command('users', 'provision', list, ...flags, ...columns), 1);
  const keyFile = join(scratch, 'jwt.key');
  writeFileSync(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
  const reload = (settings: Parameters<typeof settingsWith>[1], query = ''): Promise<Response> => {
    writeFileSync(file, settingsWith(keyFile, settings));
    return request('POST', `/configs/reload${query}`, { confirmed: 'yes' });
  };
  await reload({});

  const fleets = [
    {
      steps: ['plainLogin', 'plainPublish'],
      connect: (i: number) => connectPacket(userOf('alt', i), 'persistent', passwords[i]),
      branch: (i: number) => `geräte/${userOf('alt', i)}`,
    },
    {
      steps: ['login', 'publish'],
      connect: (i: number) => connectPacket(userOf('neu', i), 'persistent', PASSWORD),
      branch: (i: number) => `${tenantOf(i)}/Köln-${i}`,
    },
  ] as const;
  const clients: Awaited<ReturnType<typeof openClient>>[] = [];
  const publishFrom = (first: number, branch: (i: number) => string): Promise<void> =>
    concurrently(devices / 2, 25, async (i) => {
      const message = (n: number, id?: number) => publishPacket(`${branch(i)}/${LEVELS}/${n}`, id, Buffer.alloc(50));
      const unconfirmed = Array.from({ length: MESSAGES_PER_DEVICE - 1 }, (_, n) => message(n + 1));
      clients[first + i]?.socket.write(Buffer.concat([...unconfirmed, message(0, 1)]));
      await clients[first + i]?.read();
    });
  for (const { steps, connect, branch } of fleets) {
    const first = clients.length;
    const login = async (i: number): Promise<void> => {
      clients[first + i] = await openClient(broker.port, [
        connect(i),
        subscribePacket(`${branch(i)}/befehl/${LEVELS}/#`),
        subscribePacket(`${branch(i).split('/')[0]}/+/zustand`), // only partly readable
      ]);
    };
    await time(steps[0], () => concurrently(devices / 2, 25, login), 1);
    await time(steps[1], () => publishFrom(first, branch));
  }

  await time('page', () => request('GET', '/users?limit=50'));
  await time('search', () => request('GET', `/users?limit=50&search=${encodeURIComponent(userOf('NEU', 7))}`));
  const update = async (path: string, body: object): Promise<Response> =>
    request('PUT', path, body, { 'if-match': (await request('GET', path)).headers.get('etag') });
  const userPath = (i: number): string => `/users/${encodeURIComponent(userOf('neu', i))}`;
  await time('previewClaims', (i) => request('PUT', `${userPath(i)}?dryRun=true`, { claims: claimsOf(i, 1) }));
  await time('setClaims', (i) => update(userPath(i), { claims: claimsOf(i, 1) }));
  const ruleSet = (n: number) => ({ rules: [`allow subscribe ${tenantOf(0)}/nachrichten-${n}/#`] });
  await request('PUT', '/authorization/rules/tenant', ruleSet(0));
  await poll('an idle server', isIdle);
  await time('previewRules', (n) => request('PUT', '/authorization/rules/tenant?dryRun=true', ruleSet(n)));
  await time('setRules', (n) => update('/authorization/rules/tenant', ruleSet(n)));
  const ruleOf = (i: number): string => `allow subscribe user=${userOf('neu', i)} firmware/${tenantOf(i)}/${i}/#`;
  const fleetRules = { rules: indexes.slice(0, devices).map(ruleOf) };
  await time('previewFleetRules', () => request('PUT', '/authorization/rules/fleet?dryRun=true', fleetRules), 1);
  await time('setFleetRules', () => request('PUT', '/authorization/rules/fleet', fleetRules), 1);
  await time('reload', () => reload({}));
  await time('previewReload', (rule) => reload({ rule }, '?dryRun=true'));
  await time('reloadRules', (rule) => reload({ rule }));
  await time('reloadLogins', (issuer) => reload({ rule: REPEATS, issuer }));
  await time('check', () => command('config', 'check', '--config', file), 1);
  const withStream = (retention: string) => reload({ rule: REPEATS, issuer: REPEATS, retention });
  await withStream('30d');
  await publishFrom(0, fleets[0].branch);
  await sleep(1000); // so that the messages are older than the new retention
  await time('erase', () => withStream('1s'), 1);
  const regrant = ['--column', 'user_id', '--without-passwords', '--existing', 'replace', '--claim', 'vertrag=groß'];
  await time('setFleetClaims', () => command('users', 'provision', list, ...regrant, ...columns, '--yes'), 1);
  for (const { socket } of clients) socket.destroy();
  await broker.remove();
}
