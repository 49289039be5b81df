// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of access rules are plain text

// Authentication and authorization: users, tokens, an HTTP service, and changing access rules.

import { createHmac, generateKeyPairSync, pbkdf2Sync, randomBytes } from 'node:crypto';
import { mkdtemp, writeFile } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { exportJWK, SignJWT } from 'jose';
import type { Authentication, Credentials } from '../../src/access/authenticator.js';
import { CertificateAuthenticator } from '../../src/access/certificate-authenticator.js';
import { HttpAuthenticator } from '../../src/access/http-authenticator.js';
import { JwtAuthenticator, type JwtOptions } from '../../src/access/jwt-authenticator.js';
import { PasswordAuthenticator } from '../../src/access/password-authenticator.js';
import { PasswordFile } from '../../src/access/password-file.js';
import { AccessStore, hashPassword, ReasonCode } from '../../src/index.js';
import { TestBroker } from '../../src/testing/index.js';
import { serve } from '../support/http-service.js';

const remote = { address: '192.0.2.1', port: 1, scope: 'remote' } as const;

const credentials = (fields: { username?: string; password?: string; clientId?: string }): Credentials => ({
  clientId: fields.clientId ?? 'c',
  username: fields.username,
  password: fields.password === undefined ? undefined : Buffer.from(fields.password),
  peer: remote,
  version: 5,
});

const newDirectory = () => mkdtemp(join(tmpdir(), 'robustmq-access-'));

async function newFile(name: string, content: string | Buffer): Promise<string> {
  const path = join(await newDirectory(), name);
  await writeFile(path, content);
  return path;
}

const accepted = (username: string) => expect.objectContaining({ kind: 'accepted', username });
const refused = expect.objectContaining({ kind: 'refused' });
const unknown: Authentication = { kind: 'unknown' };

describe('A password file', () => {
  const clock = new ManualClock();

  // [attack 36]
  it('accepts hashes of RobustMQ and mosquitto_passwd, and is reloaded while the broker runs', async () => {
    const salt = randomBytes(12);
    const key = pbkdf2Sync('pass', salt, 101, 64, 'sha512');
    const bob = `bob:$7$101$${salt.toString('base64')}$${key.toString('base64')}`;
    const ann = `ann:${await hashPassword('secret', randomBytes(16))}`;
    const path = await newFile('passwords', `# who may come in\n\n${ann}\n${bob}\n`);
    const errors: object[] = [];
    const logger = { ...nullLogger, error: (fields: object) => errors.push(fields) };
    const file = await PasswordFile.open(path, { clock, logger: logger as never });
    const users = new PasswordAuthenticator([file]);
    expect(await users.authenticate(credentials({ username: 'ann', password: 'secret' }))).toEqual(accepted('ann'));
    expect(await users.authenticate(credentials({ username: 'bob', password: 'pass' }))).toEqual(accepted('bob'));
    for (const password of ['secreT', 'SECRET', 'secre', 'secret ', '', undefined]) {
      const shown = password === undefined ? { username: 'ann' } : { username: 'ann', password };
      expect(await users.authenticate(credentials(shown))).toEqual(refused); // attacks 35 and 36
    }
    expect(await users.authenticate(credentials({ password: 'secret' }))).toEqual(unknown);

    await writeFile(path, `${bob}\nann:\n`); // a blank hash is no password (attack 41, CVE-2018-12551)
    await file.reload();
    await file.reload();
    expect(errors).toHaveLength(1);
    expect(JSON.stringify(errors)).toContain(':2:');
    expect(file.size).toBe(2); // as before
    await writeFile(path, `${bob}\n`);
    await file.reload();
    expect(await users.authenticate(credentials({ username: 'ann', password: 'secret' }))).toEqual(unknown);
    file.close();
  });

  it('is parsed as Windows editors save it, or rejected with the line number', async () => {
    const text = `# Gäste\r\nann:${await hashPassword('secret', randomBytes(16))} \r\n`;
    for (const bytes of [Buffer.from(`\ufeff${text}`), Buffer.from(`\ufeff${text}`, 'utf16le')]) {
      const file = await PasswordFile.open(await newFile('passwords', bytes), { clock, logger: nullLogger });
      const users = new PasswordAuthenticator([file]);
      expect(await users.authenticate(credentials({ username: 'ann', password: 'secret' }))).toEqual(accepted('ann'));
    }
    const path = await newFile('passwords', Buffer.from(text, 'latin1'));
    await expect(PasswordFile.open(path, { clock, logger: nullLogger })).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: expect.stringMatching(/:1: not UTF-8/),
    });
  });

  it.each([
    ['a password in plain text', 'ann:secret', /`mosquitto_passwd -U \S+`, or add each user with `users add`$/],
    ['a hash of another form', 'ann:PBKDF2$sha512$100000$c2FsdA==$a2V5', /not supported: .* `users add`$/],
  ])('with %s is rejected with advice', async (_name, content, wanted) => {
    const path = await newFile('passwords', content);
    await expect(PasswordFile.open(path, { clock, logger: nullLogger })).rejects.toThrow(wanted);
  });

  it('that cannot be read fails startup', async () => {
    for (const content of ['ann', 'ann:secret', ':scrypt$2$1$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAA']) {
      const path = await newFile('passwords', content);
      await expect(PasswordFile.open(path, { clock, logger: nullLogger })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
        message: expect.not.stringContaining('secret'),
      });
    }
  });
});

describe('A token (attack 37)', () => {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const stranger = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pem = publicKey.export({ type: 'spki', format: 'pem' });
  const clock = new ManualClock();
  const seconds = () => Math.floor(clock.wallTime() / 1000);
  const claims = () => ({ sub: 'ann', iss: 'issuer', aud: 'mqtt', exp: seconds() + 60 });
  const sign = (payload: Record<string, unknown>, key = privateKey, header = {}) =>
    new SignJWT(payload).setProtectedHeader({ alg: 'ES256', ...header }).sign(key);
  const open = async (fields: Partial<JwtOptions> = {}) => {
    const keyFile = await newFile('key.pem', pem);
    return JwtAuthenticator.open(
      { keyFile, algorithms: ['ES256'], issuer: 'issuer', audience: 'mqtt', ...fields },
      clock,
    );
  };
  const base64 = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');

  it('admits a client by its claims until it expires', async () => {
    const jwt = await open();
    const password = await sign(claims());
    const expiresAtMs = (seconds() + 60) * 1000;
    expect(await jwt.authenticate(credentials({ password }))).toMatchObject({
      kind: 'accepted',
      username: 'ann',
      expiresAtMs,
    });
    expect(await jwt.authenticate(credentials({ username: 'ann', password }))).toEqual(accepted('ann'));
    expect(await jwt.authenticate(credentials({ username: 'bob', password }))).toEqual(refused);
    const other = await open({ usernameClaim: 'device' });
    expect(await other.authenticate(credentials({ password: await sign({ ...claims(), device: 'd7' }) }))).toEqual(
      accepted('d7'),
    );
  });

  it('may be sent as the user name by clients with no password or an unrelated one', async () => {
    const jwt = await open();
    const token = await sign(claims());
    for (const more of [{}, { password: 'unused' }])
      expect(await jwt.authenticate(credentials({ username: token, ...more }))).toEqual(accepted('ann'));
    expect(await jwt.authenticate(credentials({ username: `${token}x` }))).toEqual(refused);
    expect(await jwt.authenticate(credentials({ username: 'a.b.c' }))).toEqual(unknown);
  });

  // [attack 37]
  it('is rejected if any part of it is invalid', async () => {
    const jwt = await open();
    const good = claims();
    const secret = createHmac('sha256', pem)
      .update(`${base64({ alg: 'HS256' })}.${base64(good)}`)
      .digest('base64url');
    const { exp: _exp, ...endless } = good;
    const { sub: _sub, ...nameless } = good;
    const tokens = [
      `${base64({ alg: 'none' })}.${base64(good)}.`,
      `${base64({ alg: 'HS256' })}.${base64(good)}.${secret}`, // the public key as a secret
      await sign(good, stranger.privateKey),
      await sign(good, stranger.privateKey, { kid: "../../dev/null' OR 1=1 --" }),
      await sign(good, stranger.privateKey, { jwk: await exportJWK(stranger.publicKey) }),
      await sign({ ...good, exp: seconds() - 60 }),
      await sign({ ...good, nbf: seconds() + 60 }),
      await sign({ ...good, iss: 'somebody' }),
      await sign({ ...good, aud: 'web' }),
      await sign(endless),
      await sign(nameless),
      await sign({ ...good, sub: ['ann'] }),
      await sign({ ...good, sub: '' }),
      await sign({ ...good, more: 'x'.repeat(20_000) }),
      `${base64({ alg: 'ES256' })}.e30.e30`,
    ];
    for (const password of tokens) expect(await jwt.authenticate(credentials({ password }))).toEqual(refused);
    for (const password of ['secret', '', 'a.b', 'a.b.c.d', 'a b.c.d', 'my.pass.word', 'e30.e30.e30']) {
      expect(await jwt.authenticate(credentials({ password }))).toEqual(unknown); // left to another authenticator
    }
  });

  it('is verified only with keys that match its allowed algorithms', async () => {
    const secretFile = await newFile('secret', 'x'.repeat(32));
    for (const fields of [
      { algorithms: [] },
      { algorithms: ['none'] },
      { algorithms: ['ES256', 'HS256'] }, // a public key as a secret
      { algorithms: ['HS256'] },
      { keyFile: secretFile },
      { keyFile: '/nowhere' },
      { jwksUrl: 'https://issuer.example/jwks' }, // and a file
      { keyFile: undefined },
      { keyFile: undefined, jwksUrl: 'http://issuer.example/jwks' },
      { keyFile: undefined, jwksUrl: 'https://issuer.example/jwks', algorithms: ['HS256'] },
    ]) {
      await expect(open(fields)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
    const shared = await open({ keyFile: secretFile, algorithms: ['HS256'] });
    const password = await new SignJWT(claims()).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.alloc(32, 'x'));
    expect(await shared.authenticate(credentials({ password }))).toEqual(accepted('ann'));
  });

  it('is verified with a secret however it was saved, and with a JWKS file', async () => {
    const secret = '0123456789abcdef'.repeat(2);
    const signed = (key: string) => new SignJWT(claims()).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(key));
    const check = async (content: string | Buffer, algorithm: string, password: string) => {
      const jwt = await open({ keyFile: await newFile('key', content), algorithms: [algorithm] });
      return (await jwt.authenticate(credentials({ password }))).kind;
    };
    for (const saved of [`${secret} \r\n`, `\ufeff${secret}`, Buffer.from(`\ufeff${secret}\r\n`, 'utf16le')]) {
      expect(await check(saved, 'HS256', await signed(secret))).toBe('accepted');
      expect(await check(saved, 'HS256', await signed(`${secret}x`))).toBe('refused');
    }
    expect(await check(`${secret}\r`, 'HS256', await signed(`${secret}\r`))).toBe('accepted');
    const keys = [await exportJWK(stranger.publicKey), await exportJWK(publicKey)];
    expect(await check(JSON.stringify({ keys }), 'ES256', await sign(claims()))).toBe('accepted');
    expect(await check(JSON.stringify(keys[0]), 'ES256', await sign(claims()))).toBe('refused');
  });

  it('is verified with the keys of its issuer, and rejected if they are unavailable', async () => {
    const keys = JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'k1', alg: 'ES256' }] });
    const served = await serve((_request, response) =>
      response.setHeader('content-type', 'application/json').end(keys),
    );
    const jwt = await open({ keyFile: undefined, jwksUrl: served.url });
    const password = await sign(claims(), privateKey, { kid: 'k1' });
    expect(await jwt.authenticate(credentials({ password }))).toEqual(accepted('ann'));
    expect(await jwt.authenticate(credentials({ password: await sign(claims(), privateKey, { kid: 'k2' }) }))).toEqual(
      refused,
    );
    await served.close();
    const down = await open({ keyFile: undefined, jwksUrl: served.url });
    expect(await down.authenticate(credentials({ password }))).toEqual(refused); // attack 38
  });

  it('is not reported as invalid during an outage or key rotation of its issuer', async () => {
    const jwkOf = async (kid: string, key = publicKey) => ({ ...(await exportJWK(key)), kid, alg: 'ES256' });
    const others = [await jwkOf('a', stranger.publicKey), await jwkOf('b')];
    const unavailable = expect.objectContaining({ kind: 'refused', reasonCode: ReasonCode.serverUnavailable });
    let answer: { status: number; body: string } = { status: 200, body: '' };
    const setKeys = (keys: object[]) => {
      answer = { status: 200, body: JSON.stringify({ keys }) };
    };
    await using served = await serve((_request, response) => response.writeHead(answer.status).end(answer.body));
    const password = await sign(claims(), privateKey, { kid: 'k1' });
    const jwt = await open({ keyFile: undefined, jwksUrl: served.url });
    for (const [status, body] of [
      [503, 'x'.repeat(50_000)],
      [429, ''],
      [200, '<h1>maintenance</h1>'],
      [200, '{}'],
    ] as const) {
      answer = { status, body };
      expect(await jwt.authenticate(credentials({ password }))).toEqual(unavailable);
      clock.advance('2s');
    }
    setKeys(others);
    // matches none of them
    expect(await jwt.authenticate(credentials({ password: await sign(claims()) }))).toEqual(accepted('ann'));
    expect(
      await jwt.authenticate(
        credentials({ password: await sign(claims(), generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey) }),
      ),
    ).toEqual(refused);
    setKeys([...others, await jwkOf('k1')]);
    expect(await jwt.authenticate(credentials({ password }))).toEqual(unavailable); // the keys were just fetched
    clock.advance('3s');
    expect(await jwt.authenticate(credentials({ password }))).toEqual(accepted('ann'));
  });

  // [attack 37]
  it('closes the connection when it expires: 0xA0 [alone: hours pass]', async () => {
    const keyFile = await newFile('key.pem', pem);
    await using broker = await TestBroker.start({
      meta: createMemoryMeta(),
      auth: { jwt: { keyFile, algorithms: ['ES256'] } },
    });
    const exp = Math.floor(broker.clock.wallTime() / 1000) + 3600;
    const client = await broker.connect({ username: 'ann', password: await sign({ sub: 'ann', exp }) });
    await broker.advance('59m');
    expect(broker.broker.connectionCount).toBe(1);
    await broker.advance('2m');
    expect((await client.receive('disconnect')).reasonCode).toBe(0xa0);
  });

  it.each([
    ['past its expiry', 3_700, 0],
    ['forward', 3_500, 100],
    ['back', -100, 3_700],
  ])('expires by the clock after a step %s [alone: hours pass]', async (_, stepSeconds, leftSeconds) => {
    const keyFile = await newFile('key.pem', pem);
    await using broker = await TestBroker.start({ auth: { jwt: { keyFile, algorithms: ['ES256'] } } });
    const exp = Math.floor(broker.clock.wallTime() / 1000) + 3600;
    const client = await broker.connect({ username: 'ann', password: await sign({ sub: 'ann', exp }) });
    broker.clock.setWallTime((exp - 3600 + stepSeconds) * 1000);
    if (leftSeconds > 0) await broker.advance(leftSeconds * 1000 - 1000);
    expect(client.isOpen).toBe(true);
    await broker.advance('1s');
    expect(client.isOpen).toBe(false);
    expect((await client.receive('disconnect')).reasonCode).toBe(0xa0);
  });
});

describe('An HTTP authentication service', () => {
  it('gets the user and password of its URL as a header', async () => {
    let authorization: string | undefined;
    await using served = await serve((request, response) => {
      authorization = request.headers.authorization;
      response.writeHead(403).end();
    });
    const http = new HttpAuthenticator({ url: served.url.replace('//', '//mq:hunter2@') }, new ManualClock());
    expect(JSON.stringify(await http.authenticate(credentials({ username: 'ann' })))).not.toContain('hunter2');
    expect(authorization).toBe(`Basic ${btoa('mq:hunter2')}`);
  });

  it('that denies with a long response body leaks no socket', async () => {
    const sockets = new Set<unknown>();
    await using served = await serve((request, response) => {
      sockets.add(request.socket);
      request.socket.once('close', () => sockets.delete(request.socket));
      response.writeHead(403).end('x'.repeat(200_000));
    });
    const http = new HttpAuthenticator({ url: served.url }, new ManualClock());
    const ask = () => http.authenticate(credentials({ username: 'ann', password: 'secret' }));
    for (let i = 0; i < 20; i++) expect(await ask()).toEqual(refused);
    expect(sockets.size).toBeLessThan(4);
  });

  // [attack 39]
  it('receives the credentials of the client, and only "allow" is cached', async () => {
    const asked: unknown[] = [];
    const served = await serve(async (request, response) => {
      let text = '';
      for await (const chunk of request) text += chunk;
      const question = JSON.parse(text);
      asked.push(question);
      const result =
        question.username === 'ann' && question.password === 'secret' ? 'allow' : (question.username ?? 'ignore');
      response.end(JSON.stringify({ result }));
    });
    const clock = new ManualClock();
    const http = new HttpAuthenticator({ url: served.url, cacheMs: 1000 }, clock);
    const ann = credentials({ username: 'ann', password: 'secret' });
    expect(await http.authenticate(ann)).toEqual(accepted('ann'));
    expect(await http.authenticate(ann)).toEqual(accepted('ann'));
    expect(asked).toEqual([
      {
        clientId: 'c',
        username: 'ann',
        password: 'secret',
        address: '192.0.2.1',
        protocolVersion: 5,
        certificateCommonName: null,
      },
    ]);
    clock.advance(1001);
    expect(await http.authenticate(ann)).toEqual(accepted('ann'));
    expect(await http.authenticate(credentials({ username: 'ann', password: 'wrong' }))).toEqual(refused);
    expect(await http.authenticate(credentials({ username: 'deny' }))).toEqual(refused);
    expect(await http.authenticate(credentials({ username: 'deny' }))).toEqual(refused);
    expect(await http.authenticate(credentials({}))).toEqual(unknown);
    expect(asked).toHaveLength(6);
    await served.close();
  });

  // [attack 38]
  it('with an invalid response admits no client (attack 38)', async () => {
    const answers: readonly ((response: ServerResponse) => void)[] = [
      (response) => response.writeHead(500).end('{"result":"allow"}'),
      (response) => response.writeHead(302, { location: '/allow' }).end(),
      (response) => response.end('allow'),
      (response) => response.end('null'),
      (response) => response.end('{"result":"Allow"}'),
      (response) => response.end('{"result":"allow","username":7}'),
      (response) => response.end(`{"result":"allow","x":"${'x'.repeat(100_000)}"}`),
      (response) => response.destroy(),
    ];
    for (const answer of answers) {
      const served = await serve((_request, response) => answer(response));
      const http = new HttpAuthenticator({ url: served.url }, new ManualClock());
      expect(await http.authenticate(credentials({ username: 'ann' }))).toMatchObject({
        kind: 'refused',
        reasonCode: ReasonCode.serverUnavailable,
      });
      await served.close();
    }
    expect(() => new HttpAuthenticator({ url: 'file:///etc/passwd' }, new ManualClock())).toThrow(/http or https/);
  });

  it('that is unavailable blocks no local user, in any order, and causes no permanent refusal', async () => {
    let asked = 0;
    await using served = await serve((_request, response) => {
      asked++;
      response.writeHead(503).end();
    });
    const users = { ann: await hashPassword('secret', randomBytes(16)) };
    for (const order of [undefined, ['http', 'password'] as const]) {
      const auth = { http: { url: served.url }, users, ...(order && { order }) };
      await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth });
      await broker.connect({ username: 'ann', password: 'secret' });
      expect(asked).toBe(order === undefined ? 0 : 1); // in the default order, no local user waits for the service
    }
    await using broker = await TestBroker.start({
      meta: createMemoryMeta(),
      auth: { http: { url: served.url }, users, order: ['http', 'password'] },
    });
    for (const who of [
      { username: 'ann', password: 'wrong' },
      { username: 'bob', password: 'secret' },
    ]) {
      const client = broker.open();
      client.sendConnect(who);
      await client.closed;
      expect(client.pending).toEqual([]); // the service may accept it once it recovers
    }
  });

  it.each([
    [401, 4],
    [403, 5],
  ])('that returns %i causes CONNACK %i, unless a later method accepts the client', async (status, returnCode) => {
    await using served = await serve((_request, response) => response.writeHead(status).end());
    const users = { ann: await hashPassword('secret', randomBytes(16)) };
    const auth = { http: { url: served.url }, users, order: ['http', 'password'] } as const;
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth });
    await broker.connect({ username: 'ann', password: 'secret' });
    for (const who of [{ username: 'bob', password: 'secret' }, {}]) {
      const client = broker.open();
      client.sendConnect(who);
      await client.closed;
      expect(client.pending).toMatchObject([{ type: 'connack', reasonCode: 0x82 + returnCode }]);
    }
  });

  it('that times out admits no client', async () => {
    const clock = new ManualClock();
    const served = await serve(() => clock.advance(5001)); // the request has arrived, and gets no response
    const http = new HttpAuthenticator({ url: served.url }, clock);
    expect(await http.authenticate(credentials({ username: 'ann' }))).toEqual(refused);
    await served.close();
  });
});

describe('A client certificate', () => {
  const shown = (commonName: string | undefined, alternativeNames: readonly string[] = []) => ({
    ...credentials({}),
    peer: { ...remote, certificate: { commonName, alternativeNames, fingerprint: 'AB' } },
  });

  it('provides the user name, if it contains one', () => {
    const byCommonName = new CertificateAuthenticator('common_name');
    expect(byCommonName.authenticate(shown('sensor-7'))).toEqual(accepted('sensor-7'));
    expect(byCommonName.authenticate({ ...shown('sensor-7'), username: 'sensor-7' })).toEqual(accepted('sensor-7'));
    expect(byCommonName.authenticate({ ...shown('sensor-7'), username: 'sensor-8' })).toEqual({
      kind: 'unknown',
      why: 'its certificate is for "sensor-7": it must send that user name or none',
    });
    expect(byCommonName.authenticate(shown(undefined))).toMatchObject(unknown);
    expect(byCommonName.authenticate(credentials({}))).toEqual(unknown);
    const byAlternativeName = new CertificateAuthenticator('alternative_name');
    expect(byAlternativeName.authenticate(shown('x', ['sensor-7']))).toEqual(accepted('sensor-7'));
    expect(byAlternativeName.authenticate(shown('x', ['a', 'b']))).toMatchObject(unknown);
  });
});

describe('Users in the metadata', () => {
  it('can be added and removed while the broker runs', async () => {
    const meta = createMemoryMeta();
    await using broker = await TestBroker.start({ meta });
    const store = new AccessStore(meta);
    const connect = async (username: string, password: string) =>
      (await broker.open({ peer: remote }).connect({ clientId: 'c', username, password })).reasonCode;
    expect(await connect('ann', 'secret')).toBe(ReasonCode.notAuthorized); // an anonymous remote client
    await store.setUser('ann', 'secret');
    await broker.idle();
    expect(await connect('ann', 'secret')).toBe(0);
    expect(await connect('ann', 'wrong')).toBe(ReasonCode.badUserNameOrPassword);
    expect(await connect('bob', 'secret')).toBe(ReasonCode.badUserNameOrPassword);
    expect(await store.users()).toEqual([{ name: 'ann', scram: 'kept' }]);
    expect(await store.removeUser('ann')).toBe('removed');
    expect(await store.removeUser('ann')).toBe('unknown');
    await broker.idle();
    expect(await connect('ann', 'secret')).toBe(ReasonCode.badUserNameOrPassword);
    for (const [name, password] of [
      ['', 'x'],
      ['a\n', 'x'],
      ['a\ud800', 'x'],
      ['a', ''],
      ['x'.repeat(1025), 'x'],
    ] as const) {
      await expect(store.setUser(name, password)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
    }
    expect([await store.user('a\ud800'), await store.ruleSet('a\ud800')]).toEqual([undefined, undefined]);
  });

  it('with an unreadable record cannot log in with any password', async () => {
    const meta = createMemoryMeta();
    await meta.put('mqtt/default/users/ann', Buffer.from('{"hash":""}'));
    await using broker = await TestBroker.start({ meta });
    const { reasonCode } = await broker.open().connect({ clientId: 'c', username: 'ann', password: '' });
    expect(reasonCode).toBe(ReasonCode.badUserNameOrPassword);
  });
});

describe('Access rules', () => {
  const qos1 = { qos: 1 } as const;

  // [attack 15]
  it('in the configuration apply to PUBLISH, SUBSCRIBE and wills (attack 15)', async () => {
    const rules = ['allow all devices/${clientid}/#', 'deny subscribe secret/#', 'allow subscribe #'];
    const acl = { rules, subscriptions: 'whole' } as const;
    await using broker = await TestBroker.start({ meta: createMemoryMeta(), auth: { acl } });
    const client = await broker.connect({ clientId: 'd1' });
    expect((await client.subscribe('devices/d1/#')).reasonCodes).toEqual([0]);
    expect((await client.subscribe('#')).reasonCodes).toEqual([ReasonCode.notAuthorized]);
    expect((await client.subscribe('$share/g/secret/x')).reasonCodes).toEqual([ReasonCode.notAuthorized]);
    client.publish({ topicName: 'devices/d2/x', packetId: 1, ...qos1 });
    expect((await client.receive('puback')).reasonCode).toBe(ReasonCode.notAuthorized);
    const will = {
      topicName: 'devices/d1/x',
      payload: Buffer.alloc(0),
      qos: 0,
      retain: false,
      properties: undefined,
    } as const;
    const refusal = await broker.open().connect({ clientId: 'd2', will });
    expect(refusal.reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it('log a sample of their denials, with client and action', async () => {
    const seen: object[] = [];
    const info = (fields: object | string) => void seen.push(Object(fields));
    await using broker = await TestBroker.start({
      meta: createMemoryMeta(),
      auth: { acl: { rules: ['allow publish open'] } },
      logger: { ...nullLogger, info },
    });
    const client = await broker.connect({ clientId: 'c' });
    await client.subscribe('secret/#');
    for (let i = 0; i < 100; i++) client.publish({ topicName: 'secret' });
    await broker.idle();
    const denied = seen.filter((fields) => 'action' in fields);
    expect(denied.slice(0, 2)).toEqual([
      { clientId: 'c', username: undefined, action: 'subscribe', topic: 'secret/#' },
      { clientId: 'c', username: undefined, action: 'publish', topic: 'secret' },
    ]);
    expect(denied).toHaveLength(20);
  });

  // [attack 16]
  it('in the metadata apply immediately, also to existing subscriptions and stored messages (attack 16)', async () => {
    const meta = createMemoryMeta();
    await using broker = await TestBroker.start({ meta });
    const store = new AccessStore(meta);
    const durable = { cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;
    const reader = await broker.connect({ clientId: 'reader' });
    await reader.subscribe('secret/#');
    await reader.subscribe('open/#');
    const away = await broker.connect({ clientId: 'away', ...durable });
    await away.subscribe('secret/#', { qos: 1 });
    away.link.cut();
    const writer = await broker.connect({ clientId: 'writer' });
    const publish = async (topicName: string) => {
      writer.publish({ topicName, packetId: 1, payload: topicName, ...qos1 });
      await writer.receive('puback');
      await broker.idle();
    };
    await publish('secret/1');
    expect((await reader.receive('publish')).topicName).toBe('secret/1');

    await store.setRules('10', ['deny subscribe secret/#', 'allow all #']);
    await broker.idle();
    await publish('secret/2');
    await publish('open/2');
    expect((await reader.receive('publish')).topicName).toBe('open/2');
    expect((await reader.subscribe('secret/#')).reasonCodes).toEqual([ReasonCode.notAuthorized]);
    const back = await broker.connect({ clientId: 'away', ...durable });
    expect(back.connack.sessionPresent).toBe(true);
    await broker.idle();
    back.ping();
    await back.receive('pingresp'); // but not its queued messages

    expect(await store.rules()).toEqual([{ name: '10', rules: ['deny subscribe secret/#', 'allow all #'] }]);
    await meta.put('mqtt/default/acl/05', Buffer.from('{"rules":["allow everything"]}')); // a typo
    await broker.idle();
    expect((await reader.subscribe('open/#')).reasonCodes).toEqual([ReasonCode.notAuthorized]);
    expect(await store.removeRules('05')).toBe('removed');
    await broker.idle();
    expect((await reader.subscribe('open/#')).reasonCodes).toEqual([0]);
    await expect(store.setRules('20', ['allow everything'])).rejects.toMatchObject({ code: 'INVALID_OPTION' });
  });

  // [attack 41]
  it('and authentication methods that are invalid fail startup (attack 41)', async () => {
    for (const auth of [
      { acl: { rules: ['allow'] } },
      { users: { ann: 'secret' } },
      { http: { url: 'http://127.0.0.1/' }, order: ['password'] },
    ] as const) {
      await expect(TestBroker.start({ meta: createMemoryMeta(), auth })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
      });
    }
  });
});
