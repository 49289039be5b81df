// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

// The claims and imported hashes of users, through the commands of a whole server.

import { createHash, pbkdf2Sync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { assert } from '@robustmq/stdx/assert';
import { eventually } from '@robustmq/stdx/internal/waits';
import { ConfiguredServer, startServices } from './configured-server.js';

const SALT = '00ff17a2c4d95b6e00ff17a2c4d95b6e';
const PASSWORD = 'pässword';
const SUFFIX = '--hash sha256 --salt-position suffix';
/** Computed by emqx_passwd:hash/2 of EMQX 5.8.9. */
const HASHES = {
  '--hash sha256 --salt-position prefix': '07318ea9b4cb88fda5680dae374bdc7b0ba2fcebe30ce45b97a8c087c67219f8',
  [SUFFIX]: 'eccdc9fdbda509f0fbf0b4c7fe31cd7dea41dfcc200ea6d1a28e378b72a97eaf',
  '--hash sha256 --salt-position disable': '3478267B5612791B40988906B3A7897EB6AB501E04B95ED32F99D0AFDF669D9C',
  '--hash sha512 --salt-position prefix':
    '29ecb1a24663105d65853993cd667237972b434e9cac826e5bd1f41871936fb5766f50226d290c85fa56b016da79e6624ef0ca3fd4af20de92dcec9dcf911e57',
  '--hash sha512 --salt-position suffix':
    '10def3ffdfa2fa529570c23c53cd6b237bffa31b31eca19d6aee74ab0b79e60c152652882dac721ae6d9720d2f2163cc2dbabb5779af542dabbdd434d04aedac',
  '--hash pbkdf2 --mac-fun sha256 --iterations 4096':
    'dc0e22508b91bf6fbb4bdb1c08702678bad10abf514d8e53122f21e01123da57',
  '--hash pbkdf2 --mac-fun sha --iterations 10': 'ad840704a0403a48d449a19bc1c5585d5cc7fb32',
  '--hash pbkdf2 --mac-fun sha512 --iterations 100': '6e4ceddf52f358fa3a3332e899c057bf02731579cc570c46',
};

let server: ConfiguredServer;
beforeAll(async () => {
  server = await ConfiguredServer.start({ 'mqtt.acl.rules': ['allow all ${claim.tenant}/#'] });
});
afterAll(() => server[Symbol.asyncDispose]());

function meta() {
  assert(server.node.facts.meta !== undefined, 'the server has started');
  return server.node.facts.meta;
}
const userOf = (name: string) => new AccessStore(meta()).user(name);
const emqxFile = (name: string, hash = HASHES[SUFFIX], isSuperuser = false) =>
  `user_id,password_hash,salt,is_superuser\n${name},${hash},${SALT},${isSuperuser}\n`;

function provision(text: string | Buffer, flags: string, input = '') {
  const file = join(server.directory, 'users.csv');
  writeFileSync(file, text);
  return server.run(`users provision ${file} ${flags} --yes`.replace('  ', ' '), { input });
}

const expectReadable = (username: string, filters: string[]) =>
  eventually(async () =>
    expect(await server.readable(['a/#', 'b/#'], { username, password: PASSWORD })).toEqual(filters),
  );

it('warns of a claim that no login supplies', () => {
  expect(server.warnings).toContainEqual(expect.stringContaining('no login supplies the claim "tenant"'));
});

it('`users add` and `users set-claims` decide what a password may read, and `why` needs no session', async () => {
  const why = async (topic: string) => (await server.run(`why absent publish ${topic} --user ann`)).text;
  await server.run('users add --claim tenant=a --claim site=x=1 ann --yes', { input: PASSWORD });
  await expectReadable('ann', ['a/#']);
  expect((await server.run('users list')).text).toMatch(/ann .* site=x=1 tenant=a/);
  expect(await why('a/x')).toContain('may publish');
  await server.run('users set-claims ann tenant=b --yes');
  await expectReadable('ann', ['b/#']);
  await server.run('users set-claims ann --yes');
  await eventually(async () => expect(await why('b/x')).toContain('its user has no claim tenant'));
  expect(await why('b/x')).not.toContain('of its login');
});

it.each([
  'users add NAME',
  'users add NAME --generate',
  'users add NAME --generate --claim tenant=b',
  'users set-claims NAME tenant=b',
  'users set-claims NAME site=1',
  'users set-claims NAME',
  'users provision LIST --without-passwords --claim tenant=b --existing replace',
])('`%s` changes a user of another customer only if it is confirmed', async (command) => {
  const name = command.replace(/\W+/g, '_').toLowerCase();
  const list = join(server.directory, 'names.txt');
  writeFileSync(list, `${name}\n`);
  const line = command.replace('NAME', name).replace('LIST', list);
  await server.run(`users add ${name} --generate --claim tenant=a`);
  const before = await userOf(name);
  const conflict = expect.stringContaining(`the user ${name} exists with the claims tenant=a`);
  expect(await server.run(line, { input: PASSWORD })).toEqual({ outcome: 'USAGE', text: conflict });
  expect(await server.run(`${line} --dry-run`, { input: PASSWORD })).toEqual({ outcome: 0, text: conflict });
  expect(await userOf(name)).toEqual(before);
  expect((await server.run(`${line} --yes`, { input: PASSWORD })).outcome).toBe(0);
  expect(await userOf(name)).not.toEqual(before);
});

it('a terminal asks before it moves a user, even if nothing would be deleted', async () => {
  await server.run('users set-claims asked tenant=a');
  const answer = (input: string) => server.run('users set-claims asked tenant=b', { isTerminal: true, input });
  expect((await answer('n\n')).outcome).toBe('DECLINED');
  expect(await userOf('asked')).toMatchObject({ claims: { tenant: 'a' } });
  expect((await answer('y\n')).text).toContain('the user asked exists with the claims tenant=a');
  expect(await userOf('asked')).toMatchObject({ claims: { tenant: 'b' } });
});

it('a script needs no confirmation for a user without claims, or if it repeats them, and learns that the user existed', async () => {
  const existed = { outcome: 0, text: expect.stringContaining('user script existed') };
  expect((await server.run('users add script --generate')).text).not.toContain('existed');
  expect(await server.run('users add script', { input: PASSWORD })).toEqual(existed);
  expect((await server.run('users set-claims script tenant=a')).outcome).toBe(0);
  expect(await server.run('users add script --generate --claim tenant=a')).toEqual(existed);
  expect((await server.run('users set-claims script tenant=a site=1')).outcome).toBe(0);
  expect(await userOf('script')).toMatchObject({ claims: { tenant: 'a', site: '1' } });
});

it.each([
  ['tenant', 'is not a claim'],
  ['tenant=', 'is empty'],
  ['tenant=a tenant=b', 'given twice'],
  ['a}b=c', 'cannot name a claim'],
  [`tenant=${'x'.repeat(1024)}`, 'the limit is 1024'],
  ['', 'not found'],
])('refuses the claims of case %#', async (claims, why) => {
  expect((await server.run(`users set-claims nobody --yes ${claims}`.trim())).text).toContain(why);
  expect(await userOf('nobody')).toBeUndefined();
});

it.each(Object.entries(HASHES))('a device keeps its password, and its hash, with %s', async (flags, hash) => {
  const name = flags.replace(/\W+/g, '_');
  const text = `\ufeff${emqxFile(name, hash).replaceAll('\n', '\r\n')}`;
  expect(await provision(text, `${flags} --claim tenant=a --test-user ${name}`, PASSWORD)).toMatchObject({
    outcome: 0,
  });
  const imported = await userOf(name);
  await expectReadable(name, ['a/#']);
  expect((await server.open().connect({ username: name, password: 'password' })).reasonCode).toBe(0x86);
  expect(await userOf(name)).toEqual(imported);
});

it.each([
  [emqxFile('x'), '--hash sha256 --salt-position prefix --test-user x', 'does not match its hash'],
  [emqxFile('x'), `${SUFFIX} --test-user y`, 'has no user y'],
  [emqxFile('x'), '--hash sha256', 'needs --salt-position'],
  [emqxFile('x'), '--hash sha512 --salt-position suffix', 'users.csv:2: the hash has 64 digits'],
  [emqxFile('x'), '--hash bcrypt', 'bcrypt hashes are not supported'],
  [`${emqxFile('x')}y,$2b$10$${'a'.repeat(53)},,false`, SUFFIX, 'users.csv:3: the hash is bcrypt'],
  [emqxFile('x'), `${SUFFIX} --user-id-type clientid`, 'logins by client id'],
  [emqxFile('x').replace(SALT, '1.23457E+14'), SUFFIX, 'users.csv:2: a spreadsheet has rounded the salt'],
  [emqxFile('x').replace(SALT, 'NULL'), SUFFIX, 'users.csv:2: the salt is the mark of a missing value'],
  [Buffer.from(emqxFile('x').replace(SALT, '\x9f\xe3'), 'latin1'), SUFFIX, 'a binary salt'],
  ['username,tenant\nx,a\ny,\\N\n', '--without-passwords --claim-column tenant', 'users.csv:3: the claim "\\N" is the'],
  [emqxFile('x'), '--output never.csv', "this is EMQX's import format"],
  ['username,tenant\nx,a\ny,\n', '--without-passwords --claim-column tenant', 'users.csv:3: the claim tenant is empty'],
])('stores nothing in case %#', async (text, flags, why) => {
  expect(await provision(text, flags, PASSWORD)).toEqual({ outcome: 'USAGE', text: expect.stringContaining(why) });
  expect(await userOf('x')).toBeUndefined();
});

it('reports superusers, and a column gives imported users their claims without changing their passwords', async () => {
  expect((await provision(emqxFile('root', undefined, true), SUFFIX)).text).toMatch(/superusers.*: root/);
  await provision(
    'username;tenant\nroot;b\ngateway;a\n',
    '--without-passwords --claim-column tenant --existing replace',
  );
  await expectReadable('root', ['b/#']);
  expect(await userOf('gateway')).toMatchObject({ hasPassword: false, claims: { tenant: 'a' } });
});

it.each(['1', 't'])('reports the superuser that a database marks with %s', async (mark) => {
  expect((await provision(emqxFile(`db-${mark}`).replace('false', mark), SUFFIX)).text).toMatch(/superusers.*: db-/);
});

it.each([
  [SUFFIX, createHash('sha256').update(SALT).digest('hex')],
  ['--hash pbkdf2 --mac-fun sha256 --iterations 1', pbkdf2Sync('', SALT, 1, 32, 'sha256').toString('hex')],
])('the hash of an empty password admits no client with %s', async (flags, hash) => {
  await provision(`${emqxFile('blank', hash)}`, `${flags} --existing replace`);
  const marker = `after-${hash.slice(0, 8)}`;
  await provision(emqxFile(marker), `${SUFFIX} --claim tenant=a`);
  await expectReadable(marker, ['a/#']); // the broker has seen both users
  expect((await server.open().connect({ username: 'blank' })).reasonCode).toBe(0x86);
});

it('counts what the session of a deleted user loses when its name gets other claims', async () => {
  await provision(emqxFile('moved'), `${SUFFIX} --claim tenant=a`);
  await expectReadable('moved', ['a/#']);
  const client = server.open();
  const session = { clientId: 'moved', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  await client.connect({ ...session, username: 'moved', password: PASSWORD });
  await client.subscribe(['a/#'], { qos: 1 });
  await server.run('users delete moved --yes');
  await client.closed;
  await server.run('publish a/x 1 --qos 1');
  expect((await server.run('users set-claims moved tenant=b --dry-run')).text).toContain('1 queued message');
  expect((await provision(emqxFile('moved'), `${SUFFIX} --claim tenant=b --dry-run`)).text).toContain(
    'delete 1 queued',
  );
  await server.run('users set-claims moved tenant=a --yes'); // as for a certificate
  await eventually(async () =>
    expect((await server.run('users delete moved --dry-run')).text).toContain('1 queued message'),
  );
});

it("counts the new customer's queued messages that a moved device gets", async () => {
  await provision(emqxFile('mover'), `${SUFFIX} --claim tenant=a`);
  await expectReadable('mover', ['a/#']);
  const login = { username: 'mover', password: PASSWORD };
  const session = { ...login, clientId: 'mover', cleanStart: false, properties: { sessionExpiryInterval: 3600 } };
  const client = server.open();
  await client.connect(session);
  await client.subscribe(['+/moved'], { qos: 1 });
  client.disconnect();
  await client.closed;
  for (const topic of ['a', 'b', 'b', 'c']) await server.run(`publish ${topic}/moved 1 --qos 1`);
  const { text } = await server.run('users set-claims mover tenant=b --dry-run');
  expect(text).toMatch(/get 2 queued messages that they may not read now.*would delete 1 queued message/);
  const batch = await provision(
    'username\nmover\n',
    '--without-passwords --claim tenant=b --existing replace --dry-run',
  );
  expect(batch.text).toContain('2 queued messages that they may not read now');
  expect((await server.run('users set-claims mover tenant=d --dry-run')).text).not.toContain('may not read now');
});

it('an exclusive filter must be wholly allowed, and `why` says so', async () => {
  await provision(emqxFile('holder'), `${SUFFIX} --claim tenant=a`);
  await expectReadable('holder', ['a/#']);
  const filters = ['$exclusive/+/orders', '$exclusive/a/+', '+/news'];
  expect(await server.readable(filters, { username: 'holder', password: PASSWORD })).toEqual(filters.slice(1));
  expect((await server.run('why absent subscribe $exclusive/+/orders --user holder')).text).toMatch(
    /may not subscribe.*Access rules: /s,
  );
});

it('refuses a mistyped claim, but not one that has lost its last user', async () => {
  const services = await startServices();
  const file = (ofRule: string, ofQuota = 'tenant', listed = ['tenant']) => ({
    ...services.jwt,
    'mqtt.auth.jwt.claims': listed,
    'mqtt.acl.rules': [`allow all \${claim.${ofRule}}/#`],
    'quotas.customers': { per: `claim.${ofQuota}`, max_connections: 2 },
  });
  try {
    await using own = await ConfiguredServer.start(file('tenant'));
    const reload = async (...settings: Parameters<typeof file>) => {
      own.write(file(...settings));
      return (await own.run('reload --yes')).text;
    };
    const refusal = 'which no login supplies';
    expect(await reload('site')).toContain(refusal);
    expect(await reload('tenant', 'tenat')).toContain(refusal);
    expect(await reload('tenant', 'tenant', [])).toContain(refusal);
    expect((await own.apply(file('site'))).text).toContain(refusal);
    own.write(file('tenant', 'tenant', []));
    await expect(own.restart()).rejects.toThrow(refusal);
    own.write(file('tenant'));
    await own.restart();
    await own.run('users set-claims gateway site=1 --yes');
    await eventually(async () => expect(await reload('site')).toContain('applied: mqtt.acl.rules'));
    expect(await reload('stie')).toContain(refusal);
    await own.run('users delete gateway --yes');
    own.write(file('site'));
    await own.restart();
    expect(await reload('site')).not.toContain(refusal);
  } finally {
    services.close();
  }
}, 120_000);
