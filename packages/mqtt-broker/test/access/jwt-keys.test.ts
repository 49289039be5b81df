// The keys that verify tokens: key files, the issuer's key set, and the forms in which clients send a token.

import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { SignJWT } from 'jose';
import { JwtAuthenticator } from '../../src/access/jwt-authenticator.js';
import { TestBroker } from '../../src/testing/index.js';
import { serve } from '../support/http-service.js';

const directory = await mkdtemp(join(tmpdir(), 'jwt-keys-'));
const keyFile = join(directory, 'key');
afterAll(() => rm(directory, { recursive: true }));

const newPair = () => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pem = String(publicKey.export({ type: 'spki', format: 'pem' }));
  return {
    privateKey,
    pem,
    jwk: publicKey.export({ format: 'jwk' }),
    der: publicKey.export({ type: 'spki', format: 'der' }),
  };
};
const [first, second] = [newPair(), newPair()];
const keySet = (...keys: object[]) => JSON.stringify({ keys });
const SECRET = Buffer.from('a-secret-of-more-than-thirty-two-bytes');

const sign = (key: KeyObject | Buffer, { kid = 'a', ...claims }: Record<string, unknown> = {}) =>
  new SignJWT({ sub: 'ann', aud: 'mqtt', exp: 2 ** 32, ...claims })
    .setProtectedHeader({ alg: Buffer.isBuffer(key) ? 'HS256' : 'ES256', kid: String(kid) })
    .sign(key);

async function withFile(content: string | Buffer, ...algorithms: string[]) {
  await writeFile(keyFile, content);
  return await JwtAuthenticator.open({ keyFile, algorithms }, new ManualClock());
}

const peer = { address: '192.0.2.1', port: 1, scope: 'remote' } as const;
const logIn = async (jwt: JwtAuthenticator, token: string | Promise<string>) =>
  jwt.authenticate({ clientId: 'c', username: undefined, password: Buffer.from(await token), peer, version: 5 });
const ACCEPTED = { kind: 'accepted' };
const INVALID = { kind: 'refused', reasonCode: 0x87 };
const UNAVAILABLE = { kind: 'refused', reasonCode: 0x88 };

describe('A key file', () => {
  it.each(
    Object.entries({
      'a JWKS': keySet(first.jwk),
      'a JWK': JSON.stringify(first.jwk),
      'a list of JWKs': JSON.stringify([first.jwk]),
      'a truncated JWKS': keySet(first.jwk).slice(0, -2),
      'a JWKS after a comment': `# keys\n${keySet(first.jwk)}`,
      'a JWKS in UTF-16': Buffer.from(`\ufeff${keySet(first.jwk)}`, 'utf16le'),
      'a JWKS in base64': btoa(keySet(first.jwk)),
      'a JWKS whose secret is PEM': keySet({ kty: 'oct', k: btoa(first.pem) }),
      'PEM in base64': btoa(first.pem),
      'PEM without its markers': first.pem.replace(/-----.*/g, ''),
      DER: first.der,
      'DER in hexadecimal': first.der.toString('hex'),
      'a realm description': JSON.stringify({ realm: 'r', public_key: first.der.toString('base64') }),
      'an OpenSSH key': `ssh-ed25519 ${'A'.repeat(68)} ann@host`,
      'a URL': 'https://login.example/.well-known/jwks.json',
    }),
  )('with %s is not accepted as a secret', async (_, content) => {
    for (const algorithms of [['HS256'], ['HS256', 'ES256']])
      await expect(withFile(content, ...algorithms)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
  });

  it.each([`{${SECRET}`, SECRET.toString('hex'), btoa(`${SECRET}${SECRET}`)])(
    'may hold the secret %s',
    async (secret) => {
      expect(await logIn(await withFile(secret, 'HS256'), sign(Buffer.from(secret)))).toMatchObject(ACCEPTED);
    },
  );

  it('with a JWKS supplies its secrets and public keys, but not its text', async () => {
    const text = keySet({ kty: 'oct', k: SECRET.toString('base64url') }, first.jwk);
    const jwt = await withFile(text, 'HS256', 'ES256');
    const results = [SECRET, first.privateKey, Buffer.from(text)].map((key) => logIn(jwt, sign(key)));
    expect(await Promise.all(results)).toMatchObject([ACCEPTED, ACCEPTED, INVALID]);
  });

  it('supplies each of its PEM keys, and is rejected if one is damaged', async () => {
    const other = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' });
    const jwt = await withFile(other + first.pem + second.pem, 'ES256', 'EdDSA');
    for (const { privateKey } of [first, second]) expect(await logIn(jwt, sign(privateKey))).toMatchObject(ACCEPTED);
    await expect(withFile(first.pem + second.pem.slice(0, 60), 'ES256')).rejects.toThrow('is not a public key');
  });
});

it('A token is accepted as clients send it, or refused with its cause', async () => {
  const jwt = await withFile(SECRET, 'HS256');
  const token = await sign(SECRET, { sub: 42 });
  for (const sent of [token, `${token}\r\n`, `Bearer ${token}`])
    expect(await logIn(jwt, sent)).toMatchObject({ username: '42' });
  for (const sent of [`"${token}"`, token.slice(0, 40)])
    expect(await logIn(jwt, sent)).toEqual({ kind: 'unknown', why: expect.stringContaining('malformed token') });
  for (const sub of [2 ** 53, ['ann'], ''])
    expect(await logIn(jwt, sign(SECRET, { sub }))).toMatchObject({ why: expect.stringContaining('must be') });
});

describe('The keys of an issuer', () => {
  it.each([503, 404, 302, 200])('stay in use for six hours while it answers %i without keys', async (status) => {
    let [isDown, fetches] = [false, 0];
    await using served = await serve((_request, response) => {
      fetches++;
      response.writeHead(isDown ? status : 200).end(isDown ? '<html>' : keySet({ ...first.jwk, kid: 'a' }));
    });
    const clock = new ManualClock();
    const jwt = await JwtAuthenticator.open({ jwksUrl: served.url, audience: 'mqtt', algorithms: ['ES256'] }, clock);
    jwt.close(); // stops the background refresh, so that only logins fetch
    const token = sign(first.privateKey);
    expect(await logIn(jwt, token)).toMatchObject(ACCEPTED);
    isDown = true;
    clock.advance('359m');
    for (let i = 0; i < 5; i++) expect(await logIn(jwt, token)).toMatchObject(ACCEPTED);
    expect(await logIn(jwt, sign(second.privateKey, { kid: 'b' }))).toMatchObject(UNAVAILABLE);
    expect([fetches, jwt.problem]).toEqual([2, expect.stringContaining('expire in 1 min')]);
    clock.advance('1m');
    expect(await logIn(jwt, token)).toMatchObject(UNAVAILABLE);
    isDown = false;
    clock.advance('2s');
    expect([await logIn(jwt, token), jwt.problem]).toMatchObject([ACCEPTED, undefined]);
  });
});

it.each(['file', 'URL'])(
  'Removing a key from its %s closes the connections of its tokens [alone: minutes pass]',
  async (source) => {
    let keys = keySet(first.jwk, second.jwk);
    await writeFile(keyFile, keys);
    await using served = await serve((_request, response) => response.end(keys));
    const jwt = {
      algorithms: ['ES256'],
      ...(source === 'file' ? { keyFile } : { jwksUrl: served.url, audience: 'mqtt' }),
    };
    await using broker = await TestBroker.start({ auth: { jwt } });
    const password = await sign(first.privateKey);
    const revoked = await broker.connect({ username: 'ann', password });
    const other = await broker.connect({ username: 'ann', password: await sign(second.privateKey) });
    const reader = broker.running.readers.open(peer);
    await reader.logIn({ clientId: 'reader', username: 'ann', password: Buffer.from(password) });
    keys = keySet(second.jwk);
    await writeFile(keyFile, keys);
    await broker.advance('5m');
    await revoked.closed;
    expect([reader.signal.aborted, other.isOpen]).toEqual([true, true]);
  },
);
