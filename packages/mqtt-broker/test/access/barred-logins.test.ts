// Valid credentials that give no access to topics: those of a read-only role, and a token with a password user's name.

import { writeFile } from 'node:fs/promises';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { SignJWT } from 'jose';
import { AccessStore, usersPrefix } from '../../src/access/access-store.js';
import type { AclOptions } from '../../src/access/index.js';
import { hashPassword } from '../../src/access/password-hash.js';
import { encodeUser, type UserRole, withGrants } from '../../src/access/user-record.js';
import { TestBroker } from '../../src/testing/index.js';
import { toFiles } from '../support/test-certificates.js';

const RECORD = await encodeUser({ password: 'secret', scram: 'kept', role: undefined });
const ANN = { username: 'ann', password: Buffer.from('secret'), clientId: 'desk' };
const PERSISTENT = { ...ANN, cleanStart: false, properties: { sessionExpiryInterval: 3600 } };

const readerOf = ({ running }: TestBroker) =>
  running.readers.open({ address: '127.0.0.1', port: 1, scope: 'loopback' });

describe('A user with a role', () => {
  async function start(role: UserRole | undefined, acl: AclOptions = {}) {
    const meta = createMemoryMeta();
    await meta.put(`${usersPrefix('default')}ann`, withGrants(RECORD, { role, claims: undefined }));
    return Object.assign(await TestBroker.start({ meta, auth: { acl } }), { store: new AccessStore(meta) });
  }

  it.each<[UserRole, AclOptions]>([
    ['view', {}],
    ['read', {}],
    ['read', { rules: ['allow all user=bob #', 'allow all client=other #', 'deny all user=ann secret/#'] }],
  ])('%s is refused under %j, also as a reader', async (role, acl) => {
    await using test = await start(role, acl);
    expect((await test.open().connect(ANN)).reasonCode).toBe(0x87);
    await expect(readerOf(test).logIn(ANN)).rejects.toThrow(new RegExp(`role ${role}.*allow subscribe user=ann`));
    await expect(readerOf(test).logIn({ clientId: 'desk', proved: { username: 'ann' } })).rejects.toThrow('role');
  });

  it.each<[UserRole, AclOptions]>([
    ['operate', {}],
    ['admin', {}],
    ['view', { rules: ['allow subscribe user=ann plant/#'] }],
    ['read', { rules: [`allow publish \${username}/#`] }],
    ['view', { default: 'allow' }],
  ])('%s connects under %j', async (role, acl) => {
    await using test = await start(role, acl);
    expect((await test.open().connect(ANN)).reasonCode).toBe(0);
    await readerOf(test).logIn(ANN);
  });

  it('is disconnected when it gets the role view, and keeps its session until a rule admits it', async () => {
    await using test = await start(undefined);
    const [client, reader] = [await test.connect(PERSISTENT), readerOf(test)];
    await client.subscribe('plant/#', { qos: 1 });
    await reader.logIn(ANN);
    await test.store.setRole('ann', 'view');
    await test.idle();
    expect([client.isOpen, reader.signal.aborted]).toEqual([false, true]);
    await test.broker.publish({ topicName: 'plant/1', payload: 'queued', qos: 1 });
    expect((await test.open().connect(ANN)).reasonCode).toBe(0x87);
    await test.store.setRules('ann', ['allow subscribe user=ann plant/#']);
    await test.idle();
    expect((await (await test.connect(PERSISTENT)).receive('publish')).payload.toString()).toBe('queued');
  });

  it('is disconnected when the last rule goes, which allows everything to others', async () => {
    await using test = await start('view', { rules: ['allow subscribe user=ann plant/#'] });
    const client = await test.connect(ANN);
    await test.broker.reconfigure({ rules: [], limits: {} });
    await test.idle();
    expect(client.isOpen).toBe(false);
  });
});

describe('A token', () => {
  const SECRET = 'a secret of at least thirty-two bytes';
  const tokenOf = async ({ clock }: TestBroker, sub: string) => {
    const token = new SignJWT({ sub, exp: Math.floor(clock.wallTime() / 1000) + 3600 });
    return Buffer.from(await token.setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(SECRET)));
  };

  it('is refused if a password user of any source has its name, and disconnected when one is added', async () => {
    const [meta, hash] = [createMemoryMeta(), await hashPassword('secret')];
    const { keyFile, passwordFile } = await toFiles({ keyFile: SECRET, passwordFile: '' });
    const auth = { jwt: { keyFile, algorithms: ['HS256'] }, users: { configured: hash }, passwordFile };
    await using test = await TestBroker.start({ meta, auth });
    const logIn = async (sub: string) => test.connect({ password: await tokenOf(test, sub) });
    const [stored, filed, other] = [await logIn('stored'), await logIn('filed'), await logIn('other')];
    await meta.put(`${usersPrefix('default')}stored`, RECORD);
    await test.idle();
    expect([stored.isOpen, filed.isOpen]).toEqual([false, true]);
    await writeFile(passwordFile, `filed:${hash}\n`);
    await test.broker.reconfigure({ rules: [], limits: {} });
    await test.idle();
    expect([filed.isOpen, other.isOpen]).toEqual([false, true]);
    for (const username of ['configured', 'stored', 'filed']) {
      const password = await tokenOf(test, username);
      for (const fields of [{ username, password }, { username: password.toString() }])
        expect((await test.open().connect(fields)).reasonCode).toBe(0x87);
      await expect(readerOf(test).logIn({ clientId: 'c', password })).rejects.toThrow('name of a password user');
      expect((await test.open().connect({ clientId: username, username, password: 'secret' })).reasonCode).toBe(0);
    }
  });

  it('needs an audience with a JWKS URL, and an empty list refuses only tokens', async () => {
    const jwt = { jwksUrl: 'https://issuer.invalid/keys', algorithms: ['RS256'] };
    await expect(TestBroker.start({ auth: { jwt } })).rejects.toThrow('jwks_url needs jwt.audience');
    const users = { ann: await hashPassword('secret') };
    await using test = await TestBroker.start({ auth: { jwt: { ...jwt, audience: [] }, users } });
    const login = { clientId: 'c', password: await tokenOf(test, 'visitor') };
    await expect(readerOf(test).logIn(login)).rejects.toThrow('Set mqtt.auth.jwt.audience');
    expect((await test.open().connect(ANN)).reasonCode).toBe(0);
  });
});
