// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { readPasswordFile } from '@robustmq/mqtt-broker/access';
import { type Config, enabledListeners, formatAddress } from '@robustmq/node-runtime';
import { type ImportFlags, usedDirectoryAdvice } from '../src/import-command.js';
import { HASH, HASH_FIELDS, ImportFixture, passwordFile, selfSignedCertificate } from './import-fixture.js';

const FILES = {
  passwords: passwordFile('ann', 'bob'),
  others: passwordFile('eve'),
  acl: 'user ann\ntopic read a/#\n',
  'other.acl': 'user ann\ntopic read b/#\n',
  psk: 'pump:00112233\n',
  'cert.pem': '',
  'key.pem': '',
};
const TLS = 'certfile DIR/cert.pem\nkeyfile DIR/key.pem';
const MUTUAL = `${TLS}\ncafile DIR/cert.pem\nrequire_certificate true`;
const USERS = 'password_file DIR/passwords';

beforeAll(() => {
  Object.assign(FILES, selfSignedCertificate('x'));
});

const fixtureOf = (conf: string, files: Readonly<Record<string, string | Buffer>> = {}): ImportFixture =>
  new ImportFixture({ ...FILES, 'mosquitto.conf': conf, ...files });

async function imported(conf: string, files?: Readonly<Record<string, string | Buffer>>, flags?: Partial<ImportFlags>) {
  using fixture = fixtureOf(conf, files);
  const { config } = await fixture.import(flags);
  const file = config.mqtt.auth.password_file;
  const users = file === undefined ? [] : [...(await readPasswordFile(file)).keys()];
  return { ...config.mqtt, config, users, open: openListeners(config), output: fixture.output };
}

const openListeners = ({ mqtt }: Config): string[] =>
  enabledListeners(mqtt.listeners).map(({ protocol, bind }) => `${protocol} ${formatAddress(bind)}`);

describe('listeners', () => {
  it.each([
    ['', ['tcp localhost:1883'], 'loopback'],
    ['allow_anonymous false', ['tcp localhost:1883'], 'nowhere'],
    [USERS, ['tcp localhost:1883'], 'nowhere'],
    ['listener 1883', ['tcp [::]:1883'], 'nowhere'],
    ['port 1884\nbind_address 127.0.0.1\nallow_anonymous true', ['tcp 127.0.0.1:1884'], 'everywhere'],
    ['listener 1883 # all\nsocket_domain ipv4', ['tcp 0.0.0.0:1883'], 'nowhere'],
    ['listener 9001 ::1\nprotocol websockets', ['ws [::1]:9001'], 'nowhere'],
    [
      `listener 8883\n${TLS}\nlistener 8884\nprotocol websockets\n${TLS}`,
      ['tls [::]:8883', 'wss [::]:8884'],
      'nowhere',
    ],
    ['listener 1884 localhost\nlistener 1883', ['tcp [::]:1883', 'tcp localhost:1884'], 'nowhere'],
    [
      'listener 1883 127.0.0.1\nlistener 1883 ::1\nlistener 1883 127.0.0.2',
      ['tcp 127.0.0.1:1883', 'tcp [::1]:1883', 'tcp 127.0.0.2:1883'],
      'nowhere',
    ],
    ['listener 1883 ::\nlistener 1883\nsocket_domain ipv4', ['tcp [::]:1883'], 'nowhere'],
    [`listener 1883 ::\nlistener 1883 0.0.0.0\n${MUTUAL}`, ['tls 0.0.0.0:1883'], 'nowhere'],
    [
      'per_listener_settings true\nlistener 1883\nlistener_allow_anonymous true\nallow_anonymous false',
      ['tcp [::]:1883'],
      'nowhere',
    ],
    ['allow_anonymous true\nlistener 1883\nlistener_allow_anonymous false', ['tcp [::]:1883'], 'nowhere'],
  ])('opens only what Mosquitto opened: %j', async (conf, open, anonymous) => {
    expect(await imported(conf)).toMatchObject({ open, auth: { anonymous } });
  });

  it.each([
    'mount_point tenant/',
    'clientid_prefixes secure-',
    'use_username_as_clientid true',
    'use_subject_as_username true',
    'require_certificate true',
    'psk_hint devices',
    'websockets_origin https://example.com',
    'enable_proxy_protocol 2',
    'bind_interface missing0',
    'protocol http_api',
    'max_connections 0',
    'certfile DIR/cert.pem',
  ])('keeps a listener with %j closed, and names the line', async (line) => {
    const { open, output } = await imported(`allow_anonymous true\nlistener 1883\n${line}`);
    expect(open).toEqual([]);
    expect(output).toContain('mosquitto.conf:3: listener 1883 stays closed');
  });

  it.each(['listener 1883 ::', 'listener 1883\nsocket_domain ipv6', 'listener 0 /run/mqtt.sock'])(
    'does not widen the address of %j',
    async (conf) => expect((await imported(conf)).open).toEqual([]),
  );

  it.each([
    ['listener 18883 lo\nprotocol websockets', ['ws 127.0.0.1:18883'], 'conf:1: the listener is bound to 127.0.0.1'],
    ['port 1883\nbind_address eth0', ['tcp 192.0.2.7:1883'], 'the listener is bound to 192.0.2.7'],
    ['listener 1883\nbind_interface eth0', ['tcp 192.0.2.7:1883'], 'conf:2: the listener is bound to 192.0.2.7'],
    ['listener 1883 eth0\nsocket_domain ipv6', ['tcp [2001:db8::7]:1883'], 'the listener is bound to 2001:db8::7'],
    ['listener 1883 wlan0', [], 'conf:1: listener 1883 stays closed: this machine has no address on that interface'],
    ['listener 1883 eth1', ['tcp eth1:1883'], 'conf:1: eth1 is not a network interface of this machine'],
    ['listener 1883 192.0.2.8', ['tcp 192.0.2.8:1883'], 'conf:1: this machine lacks the address 192.0.2.8'],
  ])('resolves an interface, and reports an address that may prevent the start: %j', async (conf, open, remark) => {
    expect(await imported(conf)).toMatchObject({ open, output: expect.stringContaining(remark) });
  });

  it('has no remark on an address of this machine', async () => {
    expect((await imported('listener 1883 192.0.2.7\nlistener 1884 localhost')).output).not.toContain('server starts');
  });

  it('opens a listener without its restriction if the operator accepts that', async () => {
    const conf = 'listener 1883\nmount_point tenant/';
    expect((await imported(conf)).output).toContain('add --accept mount_point');
    expect((await imported(conf, {}, { accept: ['mount_point'] })).open).toEqual(['tcp [::]:1883']);
  });

  it('without a listener, admits anonymous clients beside users only for Mosquitto 2', async () => {
    expect((await imported(USERS)).output).toContain('anonymous clients are refused');
    expect((await imported(USERS, {}, { mosquittoVersion: '2.0' })).auth.anonymous).toBe('loopback');
    expect((await imported(USERS, {}, { mosquittoVersion: '1.6' })).auth.anonymous).toBe('nowhere');
  });

  it.each([
    ['ciphers ECDHE+AESGCM:!AES128', 'ECDHE+AESGCM:!AES128'],
    ['psk_hint x\npsk_file DIR/psk\nciphers PSK-AES128-CCM8', 'PSK-AES128-CCM8:!aNULL:!eNULL:@SECLEVEL=0'],
    ['ciphers_tls1.3 TLS_AES_256_GCM_SHA384', 'DEFAULT:TLS_AES_256_GCM_SHA384'],
  ])('keeps the cipher suites of %j', async (line, ciphers) => {
    expect((await imported(`listener 8883\n${TLS}\n${line}`)).listeners.tls.ciphers).toBe(ciphers);
  });

  it('moves the dashboard if a listener has its port', async () => {
    expect((await imported('listener 8080\nprotocol websockets')).config.http.bind).toMatchObject({ port: 8081 });
  });

  it('requires certificates, and takes user names from them instead of passwords', async () => {
    const { listeners, auth, users } = await imported(
      `${USERS}\nallow_anonymous true\nlistener 8883\n${MUTUAL}\nuse_identity_as_username true\ntls_version tlsv1.3`,
    );
    expect(listeners.tls).toMatchObject({
      client_certificate: 'required',
      min_version: '1.3',
      ca: expect.stringMatching(/cert.pem$/),
    });
    expect([auth.certificate_username, auth.anonymous, users]).toEqual(['common_name', 'nowhere', []]);
  });

  it('keeps cafile without client certificates, because it can hold the chain of the server', async () => {
    const { listeners } = await imported(`listener 8883\n${TLS}\ncafile DIR/cert.pem`);
    expect(listeners.tls).toMatchObject({ client_certificate: 'none', ca: expect.stringMatching(/cert.pem$/) });
  });

  it('trusts only the hashed files of capath', async () => {
    const files = { 'cas/0123abcd.0': FILES['cert.pem'], 'cas/unused.pem': FILES['cert.pem'] };
    using fixture = fixtureOf(`listener 8883\n${TLS}\ncapath DIR/cas\nrequire_certificate true`, files);
    const { ca = '' } = (await fixture.import()).config.mqtt.listeners.tls;
    expect(readFileSync(ca, 'utf8').trim()).toBe(FILES['cert.pem'].trim());
  });

  it('does not let a certificate handshake bypass pre-shared keys', async () => {
    const { listeners, auth } = await imported(
      `psk_file DIR/psk\nlistener 8883\n${TLS}\npsk_hint x\nuse_identity_as_username true`,
    );
    expect(listeners.tls).toMatchObject({ cert: [], psk_file: expect.stringMatching(/psk$/) });
    expect(auth.psk_username).toBe('identity');
  });
});

describe('per_listener_settings', () => {
  const twoListeners = (first: string, second: string) =>
    imported(`per_listener_settings true\nlistener 1883\n${first}\nlistener 9001\nprotocol websockets\n${second}`);

  it('serves an open listener beside one with users and rules', async () => {
    const { listeners, auth, acl, users } = await twoListeners('allow_anonymous true', `${USERS}\nacl_file DIR/acl`);
    expect([auth.anonymous, users]).toEqual(['nowhere', ['ann', 'bob']]);
    expect([listeners.tcp.auth, listeners.ws.auth]).toEqual([{ anonymous: 'everywhere', order: [] }, {}]);
    expect(acl.rules).toEqual(['allow all user="" $SYS/#', 'allow all user="" #', 'allow subscribe user=ann a/#']);
  });

  it('gives the users of each listener the rules of that listener', async () => {
    const { listeners, acl } = await imported(
      `per_listener_settings true\nlistener 1883\n${USERS}\nacl_file DIR/acl\nlistener 1884\npassword_file DIR/others\nacl_file DIR/other.acl`,
      { acl: 'pattern read a', 'other.acl': 'pattern read b\nuser ann\ntopic c' },
    );
    expect(listeners['tcp_1884']?.auth.password_file).toMatch(/passwords-1884$/);
    expect(acl.rules).toEqual([
      'allow subscribe user=eve b',
      'deny all user=eve $SYS/#',
      'deny all user=eve #',
      'allow subscribe a',
    ]);
  });

  it.each([
    [`${USERS}\nacl_file DIR/acl`, `${USERS}\nacl_file DIR/other.acl`],
    [`${USERS}\nacl_file DIR/acl`, `${MUTUAL}\nuse_identity_as_username true\nacl_file DIR/other.acl`],
    [USERS, `${USERS}\nplugin /usr/lib/go-auth.so`],
  ])('with %j, keeps a listener with %j closed', async (first, second) => {
    const { open, output } = await twoListeners(first, second);
    expect(open).toEqual(['tcp [::]:1883']);
    expect(output).toContain('listener 9001 stays closed');
  });

  it('does not let a certificate replace the password on another listener', async () => {
    const { listeners, auth } = await twoListeners(`${MUTUAL}\n${USERS}`, `${MUTUAL}\nuse_identity_as_username true`);
    expect([auth.certificate_username, listeners.tls.auth, listeners.wss.auth]).toEqual([
      'common_name',
      { certificate_username: 'none' },
      { order: ['certificate'] },
    ]);
  });
});

describe('users and rules', () => {
  it('refuses every client if a plugin cannot be loaded, and prints none of its options', async () => {
    const plugin = 'auth_plugin /go-auth.so\nauth_opt_pg_password hunter2';
    const { auth, acl, users, output } = await imported(`allow_anonymous true\n${USERS}\n${plugin}`);
    expect([auth.anonymous, acl.default, acl.rules, users]).toEqual(['nowhere', 'deny', [], []]);
    expect(output).toMatch(/mosquitto.conf:3: this plugin cannot be loaded.*mqtt.acl.default = "allow"/);
    expect(output).not.toContain('hunter2');
  });

  it('refuses user names beside anonymous clients if the password file has no users', async () => {
    const { listeners } = await imported(`listener 1883\nallow_anonymous true\n${USERS}`, { passwords: '' });
    expect(listeners.tcp.auth.password_file).toMatch(/passwords-1883$/);
  });

  it('lets any user take a session only beside access rules, which could lock its user out', async () => {
    const { auth, output } = await imported(`${USERS}\nacl_file DIR/acl`);
    expect([auth.session_takeover, output]).toEqual(['any', expect.stringContaining('mqtt.auth.session_takeover')]);
    expect((await imported(USERS)).auth.session_takeover).toBeUndefined();
  });

  it('names the shared subscriptions that an ACL file allowed', async () => {
    expect((await imported(`${USERS}\nacl_file DIR/acl`)).output).toContain(
      'conf:2: a shared subscription is rejected',
    );
  });

  it('reads the file plugins of Mosquitto 2.1', async () => {
    const load = (name: string, file: string) =>
      `plugin_load ${name} /lib/mosquitto_${name}.so\nplugin_opt_${name} DIR/${file}`;
    const conf = [
      load('acl_file', 'acl'),
      load('password_file', 'others'),
      'listener 1883',
      'plugin_use acl_file',
      'plugin_use password_file',
    ];
    const { acl, users } = await imported(conf.join('\n'));
    expect([acl.rules[0], users]).toEqual(['allow subscribe user=ann a/#', ['eve']]);
  });

  it('omits plain-text and ambiguous passwords, and never prints them', async () => {
    const passwords = `ann:hunter2\n bob : ${HASH}\nhunter2\neve:${HASH}\neve:${HASH.replace('101', '102')}\n#old:${HASH}\n`;
    const { users, output } = await imported(USERS, { passwords });
    expect(users).toEqual(['bob']);
    expect(output).toContain('passwords:1,3: not NAME:HASH');
    expect(output).not.toContain('hunter2');
  });

  it('orders the lines of an ACL file as Mosquitto evaluates them', async () => {
    const acl = 'topic read public\nuser ann\npattern %u/#\ntopic a/#\ntopic deny a/secret\npattern deny +/locked\n';
    expect((await imported(`allow_anonymous true\n${USERS}\nacl_file DIR/acl`, { acl })).acl.rules).toEqual([
      'allow subscribe user="" public',
      'deny all user=ann a/secret',
      'allow all user=ann a/#',
      'deny all +/locked',
      'allow all ${username}/#',
    ]);
  });

  it('widens a denial and drops a permission that no rule can express', async () => {
    const acl = 'user ann\ntopic deny a/${username}\ntopic b/${clientid}\ntopic read\tc\n';
    const result = await imported(`${USERS}\nacl_file DIR/acl`, { acl });
    expect(result.acl.rules).toEqual(['deny all user=ann a/+']);
    for (const number of [2, 3, 4]) expect(result.output).toContain(`acl:${number}: `);
  });

  it('applies a denied subscribePattern of Mosquitto 2.0 to $ topics too', async () => {
    const acls = [
      { acltype: 'subscribePattern', topic: '+/secret', allow: false, priority: 1 },
      { acltype: 'subscribePattern', topic: '$app/#', allow: true },
    ];
    const file = {
      defaultACLAccess: { publishClientReceive: true },
      clients: [{ username: 'ann', ...HASH_FIELDS, roles: [{ rolename: 'r' }] }],
      roles: [{ rolename: 'r', acls }],
    };
    const conf = 'plugin /lib/mosquitto_dynamic_security.so\nplugin_opt_config_file DIR/dynamic.json';
    const { acl } = await imported(conf, { 'dynamic.json': JSON.stringify(file) });
    expect(acl.rules.filter((rule) => rule.includes('$app'))).toEqual([
      'deny subscribe user=ann $app/secret',
      'allow subscribe user=ann $app/#',
    ]);
  });

  it('imports dynamic security without disabled clients and names that a password file cannot hold', async () => {
    const roles = [{ rolename: 'r' }];
    const clients = [
      { username: 'ann', encoded_password: HASH, clientid: 'desk', roles },
      { username: 'a.b "c"', clientid: 'x' },
      { username: 'constructor', clientid: 'y' },
      { username: '__proto__', ...HASH_FIELDS, clientid: 'z' },
      { username: 'bob', ...HASH_FIELDS, Disabled: true, roles },
      { username: `x:${HASH}\nroot`, ...HASH_FIELDS },
    ];
    const acls = [{ acltype: 'publishClientSend', topic: 'own/%u', allow: true }];
    const { users, acl, auth, output } = await imported(
      `${USERS}\nplugin /lib/mosquitto_dynamic_security.so\nplugin_opt_config_file DIR/dynamic.json`,
      { 'dynamic.json': JSON.stringify({ clients, roles: [{ rolename: 'r', acls }] }, undefined, 1) },
    );
    expect(users).toEqual(['ann']);
    expect(acl.rules).toContain('allow publish user=ann own/${username}');
    expect(auth.client_ids).toEqual({ ann: 'desk', 'a.b "c"': 'x', constructor: 'y' });
    expect(output).toMatch(/dynamic.json:\d\d: client bob is disabled/);
  });
});

describe('input files', () => {
  const text = (...lines: string[]): string => `${lines.join('\n')}\n`;
  it.each<[string, (text: string) => Buffer]>([
    ['CRLF and a byte-order mark', (one) => Buffer.from(`\ufeff${one.replaceAll('\n', '\r\n')}`)],
    ['UTF-16', (one) => Buffer.from(`\ufeff${one}`, 'utf16le')],
    ['a Latin-1 comment', (one) => Buffer.from(`# Büro\n${one}`, 'latin1')],
    ['tabs and indentation', (one) => Buffer.from(one.replace(/^(\w+) /gm, ' \t$1\t'))],
  ])('reads files with %s', async (_, save) => {
    const { open, users, acl } = await imported('', {
      'mosquitto.conf': save(text('include_dir conf dir')),
      'conf dir/a.conf': save(text('listener 1884', 'password_file my users', 'acl_file acl')),
      'my users': save(FILES.others),
      acl: save(FILES.acl),
    });
    expect([open, users, acl.rules[0]]).toEqual([['tcp [::]:1884'], ['eve'], 'allow subscribe user=ann a/#']);
  });

  it('reads included files in place, in the order of Mosquitto', async () => {
    const files = { 'd/a.conf': 'allow_anonymous true', 'd/B.conf': 'allow_anonymous false', 'd/c.conf.bak': 'port 1' };
    const conf = 'listener 1883\nallow_anonymous true\ninclude_dir DIR/d\nprotocol websockets';
    expect(await imported(conf, files)).toMatchObject({ open: ['ws [::]:1883'], auth: { anonymous: 'nowhere' } });
  });

  it('finds container paths next to mosquitto.conf and through --map', async () => {
    const conf =
      'password_file /mosquitto/config/passwd\nacl_file /run/secrets/acl\npersistence true\npersistence_location /mosquitto/data/';
    using fixture = new ImportFixture({
      'config/mosquitto.conf': conf,
      'config/passwd': FILES.passwords,
      acl: FILES.acl,
    });
    await fixture.run({ file: fixture.path('config/mosquitto.conf'), map: [`/run/secrets=${fixture.directory}`] });
    expect(fixture.output).toContain('/mosquitto/config/passwd is read from config/passwd');
    expect(fixture.output).toContain('1 access rule');
    expect(fixture.output).toContain('/mosquitto/data/mosquitto.db does not exist');
  });

  it('imports limits, and names the options that have no equivalent', async () => {
    const conf =
      'max_inflight_messages 20\npersistent_client_expiration 2m\nmax_packet_size 4096\nmax_qos 1\nretain_available true\nfrob 1';
    const { limits, output } = await imported(conf, {}, { accept: ['max_qos', 'frob'] });
    expect(limits).toMatchObject({ max_inflight: 20, session_expiry_max_seconds: 60 * 86_400, max_packet_bytes: 4096 });
    expect(output.match(/mosquitto.conf:\d: \w+:/g)).toEqual(['mosquitto.conf:4: max_qos:', 'mosquitto.conf:6: frob:']);
    expect(output).not.toContain('instead of 20');
  });

  it('names the larger window, if the file sets none', async () => {
    const { limits, output } = await imported('max_packet_size 4096');
    expect(output).toContain(`up to ${limits.max_inflight.toLocaleString('en')} unacknowledged messages instead of 20`);
  });

  it('imports a bridge with its password and client id, and disables an invalid one', async () => {
    const bridge = `connection Cloud\naddress example.com\nremote_username u\nremote_password "it's" \\ hunter2\ntopic a/# out 1`;
    const { config, output } = await imported(`${bridge}\nconnection broken\ntopic b out 1`);
    expect(Object.keys(config.bridges)).toEqual(['cloud']);
    expect(config.bridges['cloud']).toMatchObject({ password: `"it's" \\ hunter2`, client_id: `${hostname()}.Cloud` });
    expect(output).toContain('mosquitto.conf:6: bridge broken is written as a comment');
    expect(output).not.toContain('hunter2');
  });
});

describe('decisions', () => {
  it.each([
    ['max_qos', 'max_qos 1'],
    ['retain_available', 'retain_available false'],
    ['allow_zero_length_clientid', 'allow_zero_length_clientid false'],
    ['accept_protocol_versions', 'accept_protocol_versions 4,5'],
    ['acl_file', 'acl_file DIR/acl'],
    ['acl_flie', 'acl_flie DIR/acl'],
    ['bridge_require_ocsp', 'connection a\naddress example.com\ntopic a out\nbridge_require_ocsp true'],
  ])('stops at %s until the operator accepts that it is not enforced', async (option, lines) => {
    const conf = `listener 1883\nallow_anonymous true\n${lines}`;
    const files = { acl: 'topic read public' };
    await expect(imported(conf, files, { accept: ['other'] })).rejects.toThrow(`add --accept ${option}`);
    expect((await imported(conf, files, { accept: [option] })).output).toMatch(new RegExp(`conf:\\d: ${option}: `));
  });

  it('applies the options after "port" as the version does, and asks if the version is unknown', async () => {
    const conf = `listener 9001\nprotocol websockets\nport 8883\n${MUTUAL}`;
    await expect(imported(conf)).rejects.toThrow(/conf:4,5,6,7: .*--mosquitto-version/);
    const older = await imported(conf, {}, { mosquittoVersion: '2.0.11' });
    expect(older.open).toEqual(['tcp [::]:8883', 'wss [::]:9001']);
    expect((await imported(`global_max_connections 9\n${conf}`)).open).toEqual(['tls [::]:8883', 'ws [::]:9001']);
    await expect(imported(conf, {}, { mosquittoVersion: '2.10' })).rejects.toThrow('must be 1.6, 2.0 or 2.1');
  });

  it('substitutes a placeholder inside a level as the version does, and asks if the version is unknown', async () => {
    const rule = async (mosquittoVersion?: string) =>
      (await imported('acl_file DIR/acl', { acl: 'pattern dev-%c' }, { mosquittoVersion })).acl.rules[0];
    await expect(rule()).rejects.toThrow(/acl:1: .*--mosquitto-version/);
    expect(await rule('2.0')).toBe('allow all dev-${clientid}');
    expect(await rule('2.1')).not.toContain('${clientid}');
  });

  it('asks which of two files a container path means, and follows the answer', async () => {
    using fixture = new ImportFixture({
      'config/mosquitto.conf': 'listener 1883\npassword_file /mosquitto/users',
      'config/users': FILES.passwords,
      users: FILES.others,
    });
    const file = fixture.path('config/mosquitto.conf');
    const map = `/mosquitto=${fixture.path('config')}`;
    await expect(fixture.run({ file })).rejects.toThrow(`--map /mosquitto=${fixture.directory} or --map ${map}`);
    await fixture.run({ file, map: [map] });
    expect(fixture.output).toContain('2 users');
  });

  (existsSync('/etc/mosquitto/conf.d') ? it : it.skip)(
    "does not read the host's directory for a container",
    async () => {
      const conf = 'listener 1883\nallow_anonymous true\ninclude_dir /etc/mosquitto/conf.d';
      const files = { 'conf.d/users.conf': USERS };
      await expect(imported(conf, files)).rejects.toThrow(/both \/etc\/mosquitto\/conf.d and .*conf.d exist/);
      await expect(imported(conf)).rejects.toThrow('may belong to another Mosquitto');
    },
  );
});

describe('output files', () => {
  const DYNAMIC = 'plugin mosquitto_dynamic_security.so\nplugin_opt_config_file DIR/acl';
  it.each([
    ['acl_file DIR/missing', /mosquitto.conf:2: acl_file: .* does not exist/],
    ['include_dir DIR/missing', /mosquitto.conf:2: include_dir: .* does not exist/],
    ['acl_file DIR/others', /others:1: a line must be/],
    ['acl_file DIR', /is not a file/],
    ['allow_anonymous False', /must be true or false/],
    ['per_listener_settings true', /must precede all other security options/],
    ['Acl_File DIR/acl', /conf:2: this line is not an option/],
    ['listener 1883:localhost', /the port must be a number/],
    [DYNAMIC, /is not valid JSON/],
    [`listener 8883\n${MUTUAL}\ncrlfile DIR/missing`, /crlfile: .* does not exist/],
    [`listener 8883\n${MUTUAL}\ncrlfile DIR/acl`, /crl/],
  ])('writes nothing after an error in %j', async (line, message) => {
    using fixture = fixtureOf(`${USERS}\n${line}`);
    const before = readdirSync(fixture.directory);
    await expect(fixture.run()).rejects.toThrow(message);
    expect(readdirSync(fixture.directory)).toEqual(before);
  });

  it('rejects a data directory that a node has used', async () => {
    using fixture = fixtureOf(USERS, { 'new/meta/state': '' });
    await expect(fixture.run()).rejects.toThrow(/new is not empty/);
  });

  it('names the commands that free the data directory of the Debian package', () => {
    expect(usedDirectoryAdvice('/var/lib/robustmq')).toMatch(
      /: systemctl stop robustmq && mv -T \/var\/lib\/robustmq \S+ && install -d .* -o robustmq .*\/var\/lib\/robustmq$/,
    );
  });

  it('writes nothing if mosquitto.db is damaged', async () => {
    using fixture = fixtureOf(`${USERS}\npersistence true\npersistence_location DIR`, {
      'mosquitto.db': 'not a database',
    });
    const before = readdirSync(fixture.directory);
    await expect(fixture.run()).rejects.toThrow(/mosquitto.db/);
    expect(readdirSync(fixture.directory)).toEqual(before);
  });

  it('rejects an ACL file in place of mosquitto.conf', async () => {
    using fixture = fixtureOf('user ann\ntopic read a\ntopic write b\n');
    await expect(fixture.run()).rejects.toThrow(/is not a mosquitto.conf/);
  });

  it('writes nothing in a dry run', async () => {
    using fixture = fixtureOf(USERS);
    const before = readdirSync(fixture.directory);
    await fixture.run({ dryRun: true });
    expect(fixture.output).toMatch(/2 users.*would write +new.toml/s);
    expect(readdirSync(fixture.directory)).toEqual(before);
  });

  it('writes nothing after Ctrl-C', async () => {
    using fixture = fixtureOf(USERS);
    const before = readdirSync(fixture.directory);
    const stop = new AbortController();
    const running = fixture.run({}, stop.signal);
    stop.abort();
    await expect(running).rejects.toMatchObject({ code: 'INTERRUPTED' });
    expect(readdirSync(fixture.directory)).toEqual(before);
  });

  it('does not overwrite a file with settings', async () => {
    using fixture = fixtureOf(USERS, { 'new.toml': 'log.level = "warn"\n' });
    await expect(fixture.run()).rejects.toThrow(/already has settings/);
    expect(readFileSync(fixture.path('new.toml'), 'utf8')).toBe('log.level = "warn"\n');
  });

  it('replaces the file of the package, and keeps its values and a copy', async () => {
    using fixture = fixtureOf(USERS, { 'new.toml': 'node_id = 7\ndata_path = "DIR/state"\n' });
    const { config } = await fixture.import({ dataPath: undefined });
    expect(config).toMatchObject({ node_id: 7, data_path: fixture.path('state') });
    expect(readFileSync(fixture.path('new.toml.before-import'), 'utf8')).toMatch(/^node_id = 7/);
    expect(statSync(fixture.path('new.toml')).mode & 0o777).toBe(0o600);
  });

  (process.getuid?.() === 0 ? it : it.skip)('as root, gives the owner of the data directory access', async () => {
    using fixture = fixtureOf(`${USERS}\nlistener 8883\n${TLS}`);
    mkdirSync(fixture.path('new'));
    chownSync(fixture.path('new'), 4711, 4712);
    for (const name of ['.', 'cert.pem']) chmodSync(fixture.path(name), 0o755);
    // The certificate is readable, but a renewal must not replace it without its key.
    const { cert, key } = (await fixture.import()).config.mqtt.listeners.tls;
    expect([cert, key]).toEqual([[fixture.path('imported/cert.pem')], [fixture.path('imported/key.pem')]]);
    for (const name of ['new.toml', 'imported/passwords', 'imported/key.pem'])
      expect(statSync(fixture.path(name))).toMatchObject({ uid: 0, gid: 4712, mode: 0o100640 });
  });
});

it.each([
  [[], 8080],
  [[8080, 8082], 8083],
])('if other programs have the ports %j, the dashboard gets %d', async (portsInUse, port) => {
  using fixture = Object.assign(fixtureOf('listener 8081'), { portsInUse });
  expect((await fixture.import()).config.http.bind).toMatchObject({ port });
  expect(fixture.output.includes('another program has 8080')).toBe(port !== 8080);
});

it.each([
  ['cleansession true', true],
  ['cleansession false', undefined],
  ['local_cleansession true', undefined],
])('with %s, clean_session of a bridge is %s', async (line, isClean) => {
  const { config, output } = await imported(`connection a\naddress b\ntopic x in 1\n${line}`);
  expect(config.bridges['a']?.clean_session).toBe(isClean);
  expect(output.includes('inbound messages can be missed')).toBe(isClean === true);
});

describe('queues', () => {
  it.each([
    ['', 'persistent_client_expiration'],
    ['persistent_client_expiration 1d\nqueue_qos0_messages true', 'queue_qos0_messages'],
  ])('that would hold less than with %j need --accept %s', async (conf, option) => {
    using fixture = fixtureOf(conf);
    fixture.alwaysAccepted = [];
    await expect(fixture.run({ dryRun: true })).rejects.toThrow(`--accept ${option}`);
    await fixture.run({ dryRun: true, accept: [option] });
    expect(fixture.output).toContain(`${option}: `);
  });

  it.each([
    ['1d', 7],
    ['1y', 365],
  ])('of sessions that last %s keep their messages for %i days', async (expiration, days) => {
    using fixture = fixtureOf(`persistent_client_expiration ${expiration}`);
    fixture.alwaysAccepted = [];
    expect((await fixture.import()).config.journal.retention_ms).toBe(days * 86_400_000);
  });
});

it.each([
  ['acl', 'topic\u00a0read a', 'column 6 has the invisible character U+00A0'],
  ['acl', '\u001b[32muser ann', 'column 1 has the invisible character U+001B'],
  ['mosquitto.conf', 'allow_anonymous\u200b true', 'column 16 has the invisible character U+200B'],
])('An error in %s names the invisible character of %j', async (file, line, remark) => {
  using fixture = fixtureOf(`${USERS}\nacl_file DIR/acl`, { [file]: file === 'acl' ? line : `${line}\nlistener 1883` });
  await expect(fixture.run({ dryRun: true })).rejects.toThrow(remark);
});
