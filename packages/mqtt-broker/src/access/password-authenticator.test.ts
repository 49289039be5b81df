import { pbkdf2Sync, scryptSync } from 'node:crypto';
import { describe, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Credentials } from './authenticator.js';
import { LoginQueue } from './login-queue.js';
import { configuredUsers, PasswordAuthenticator, type UserSource } from './password-authenticator.js';
import { hashPassword, type PasswordHash } from './password-hash.js';

const credentials = (username: string | undefined, password: string): Credentials => ({
  clientId: 'c',
  username,
  password: Buffer.from(password),
  peer: { address: '127.0.0.1', port: 1, scope: 'loopback' },
  version: 5,
});

describe('PasswordAuthenticator', () => {
  it('accepts only the password that was given to hashPassword()', async () => {
    const users = new PasswordAuthenticator([
      configuredUsers({ ann: await hashPassword('secret', Buffer.alloc(16, 7)) }),
    ]);
    expect(await users.authenticate(credentials('ann', 'secret'))).toEqual({ kind: 'accepted', username: 'ann' });
    expect(await users.authenticate(credentials('ann', 'wrong'))).toMatchObject({
      kind: 'refused',
      reasonCode: ReasonCode.badUserNameOrPassword,
    });
    // another authenticator may accept it
    expect(await users.authenticate(credentials('bob', 'secret'))).toEqual({ kind: 'unknown' });
    expect(await users.authenticate(credentials(undefined, ''))).toEqual({ kind: 'unknown' });
  });

  it('hashes a repeated wrong login once, for known and unknown users, until it becomes right', async () => {
    const [old, renewed] = await Promise.all([hashPassword('old'), hashPassword('new')]);
    const sources = [configuredUsers({ ann: old })];
    const queue = new LoginQueue(systemClock);
    const hashes = jest.spyOn(queue, 'run');
    const users = new PasswordAuthenticator(sources, queue);
    const attempt = () =>
      Promise.all(['ann', 'bob'].map(async (name) => (await users.authenticate(credentials(name, 'new'))).kind));
    for (const _ of [1, 2]) expect(await attempt()).toEqual(['refused', 'unknown']);
    expect(hashes).toHaveBeenCalledTimes(2);
    sources[0] = configuredUsers({ ann: renewed, bob: renewed });
    expect(await attempt()).toEqual(['accepted', 'accepted']);
  });

  it('checks no password for a name with a "?" that has none and is unknown, and still checks all others', async () => {
    const hash = 'scrypt$2$1$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA';
    const queue = new LoginQueue(systemClock);
    const checks = jest.spyOn(queue, 'check').mockResolvedValue('wrong');
    const sources = [configuredUsers({ ann: hash }), configuredUsers({ 'pump?x': hash })];
    const users = new PasswordAuthenticator(sources, queue);
    const attempt = async (username: string, password?: Buffer) => {
      checks.mockClear();
      const { kind } = await users.authenticate({ ...credentials(username, ''), password });
      return [kind, checks.mock.calls.length];
    };
    for (const none of [undefined, Buffer.alloc(0)]) {
      for (const name of ['?SDK=x', 'ann?SDK=x', 'bob?SDK=x'])
        expect(await attempt(name, none)).toEqual(['unknown', 0]);
      expect(await attempt('pump?x', none)).toEqual(['refused', 1]);
      expect(await attempt('ann', none)).toEqual(['refused', 1]);
      expect(await attempt('bob', none)).toEqual(['unknown', 1]);
    }
    expect(await attempt('bob?SDK=x', Buffer.from('guess'))).toEqual(['unknown', 1]);
  });

  it('hashes nothing for a client that has left, and gives it no free guess at a cached password', async () => {
    const queue = new LoginQueue(systemClock);
    const users = new PasswordAuthenticator([configuredUsers({ ann: await hashPassword('secret') })], queue);
    const stay = () => users.authenticate(credentials('ann', 'secret'));
    const leave = (password: string) =>
      users.authenticate({ ...credentials('ann', password), isAbandoned: () => true });
    expect(await leave('secret')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    await stay();
    const checks = jest.spyOn(queue, 'run');
    await stay();
    expect(checks).toHaveBeenCalledTimes(0);
    await leave('guess');
    await stay();
    expect(checks).toHaveBeenCalledTimes(2);
  });

  it('responds with "server busy" to a flood, and serves the queued logins', async () => {
    const users = new PasswordAuthenticator([
      configuredUsers({ ann: 'scrypt$2$1$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA' }),
    ]);
    const results = await Promise.all(
      Array.from({ length: 300 }, (_, n) => users.authenticate(credentials('ann', `x${n}`))),
    );
    const codes = results.map((result) => (result.kind === 'refused' ? result.reasonCode : undefined));
    expect(codes.filter((code) => code === ReasonCode.badUserNameOrPassword)).toHaveLength(130);
    expect(codes.filter((code) => code === ReasonCode.serverBusy)).toHaveLength(170);
    expect(await users.authenticate(credentials('ann', 'x'))).toMatchObject({
      reasonCode: ReasonCode.badUserNameOrPassword,
    });
  });

  it.each([
    'secret',
    'scrypt$3$8$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAA',
    'scrypt$16777216$8$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAA',
    'scrypt$1024$8$1$$AAAAAAAAAAAAAAAAAAAAAAAA',
  ])('rejects %j as a hash', (hash) => {
    expect(() => configuredUsers({ ann: hash })).toThrow(/user "ann"/);
  });
});

describe('PasswordAuthenticator with a cached password', () => {
  /** Uses a cheap hash, so that a test can afford a flood. */
  const hashOf = (password: string, salt = Buffer.alloc(16, 7)): PasswordHash => {
    const [cost, blockSize, parallelization] = [2, 1, 1];
    const key = scryptSync(password, salt, 32, { cost, blockSize, parallelization });
    return { kind: 'scrypt', cost, blockSize, parallelization, salt, key };
  };

  /** Logs Ann in once. The test may change her hash. */
  async function withAnn(more: Partial<UserSource> = {}) {
    const hashes = new Map([
      ['ann', hashOf('secret')],
      ['bob', hashOf('other')],
    ]);
    const users = new PasswordAuthenticator([{ size: 2, hashOf: (username) => hashes.get(username), ...more }]);
    const login = (username: string, password: string) => users.authenticate(credentials(username, password));
    const loginAll = (count: number, password: string) =>
      Promise.all(Array.from({ length: count }, () => login('ann', password)));
    expect(await login('ann', 'secret')).toMatchObject({ kind: 'accepted' });
    return { hashes, login, loginAll };
  }

  it('admits a whole fleet at once', async () => {
    const { loginAll } = await withAnn();
    expect((await loginAll(1000, 'secret')).filter(({ kind }) => kind !== 'accepted')).toEqual([]);
  });

  it('rejects it after the hash was changed or the user was removed', async () => {
    const { hashes, login } = await withAnn();
    hashes.set('ann', hashOf('changed'));
    expect(await login('ann', 'secret')).toMatchObject({ reasonCode: ReasonCode.badUserNameOrPassword });
    expect(await login('ann', 'changed')).toMatchObject({ kind: 'accepted' });
    hashes.delete('ann');
    expect(await login('ann', 'changed')).toEqual({ kind: 'unknown' });
  });

  it('still hashes a wrong password', async () => {
    const { login } = await withAnn();
    const results = await Promise.all(Array.from({ length: 300 }, (_, n) => login('ann', `wrong ${n}`)));
    const codes = results.map((result) => result.kind === 'refused' && result.reasonCode);
    expect([...new Set(codes)]).toEqual([ReasonCode.badUserNameOrPassword, ReasonCode.serverBusy]);
  });

  it('allows one wrong guess while the hash queue is full, and then evicts the cache entry', async () => {
    const { login } = await withAnn();
    const flood = Promise.all(Array.from({ length: 258 }, (_, n) => login('bob', `wrong ${n}`)));
    expect(await login('ann', 'secret')).toMatchObject({ kind: 'accepted' });
    expect(await login('ann', 'wrong')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    expect(await login('ann', 'secret')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    await flood;
    expect(await login('ann', 'secret')).toMatchObject({ kind: 'accepted' });
  });

  it('still hashes it while the user source needs the password', async () => {
    const verified: string[] = [];
    const needs = new Set(['ann']);
    const { login } = await withAnn({
      needsPassword: (username) => needs.has(username),
      onVerified: async (username) => void verified.push(username),
    });
    await login('ann', 'secret');
    expect(verified).toEqual(['ann', 'ann']);
    needs.clear();
    await login('ann', 'secret');
    expect(verified).toEqual(['ann', 'ann']);
  });
});

describe('PasswordAuthenticator with a file written by mosquitto_passwd', () => {
  const salt = Buffer.alloc(12, 7);
  const hashOf = (password: string) =>
    `$7$101$${salt.toString('base64')}$${pbkdf2Sync(password, salt, 101, 64, 'sha512').toString('base64')}`;

  it('admits a whole fleet at once, each client with its own password', async () => {
    const devices = Array.from({ length: 400 }, (_, i) => `device ${i}`);
    const users = new PasswordAuthenticator([
      configuredUsers(Object.fromEntries(devices.map((one) => [one, hashOf(one)]))),
    ]);
    const logins = await Promise.all(devices.map((device) => users.authenticate(credentials(device, device))));
    expect(logins.filter(({ kind }) => kind !== 'accepted')).toEqual([]);
  });

  it('allows no faster guessing than with other hashes', async () => {
    const quick = 'scrypt$2$1$1$c2FsdHNhbHRzYWx0$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA';
    const users = new PasswordAuthenticator([configuredUsers({ ann: hashOf('secret'), bob: quick })]);
    const login = (username: string, password: string) => users.authenticate(credentials(username, password));
    const flood = Promise.all(Array.from({ length: 130 }, (_, n) => login('bob', `wrong ${n}`)));
    expect(await login('ann', 'secret')).toMatchObject({ kind: 'accepted' });
    expect(await login('ann', 'wrong')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    expect(await login('ann', 'secret')).toMatchObject({ reasonCode: ReasonCode.serverBusy }); // no second guess
    await flood;
    expect(await login('ann', 'wrong')).toMatchObject({ reasonCode: ReasonCode.badUserNameOrPassword });
    expect(await login('ann', 'secret')).toMatchObject({ kind: 'accepted' });
  });
});

describe('Identical logins', () => {
  async function loginsOfAnn(onVerified?: UserSource['onVerified']) {
    const source = { ...configuredUsers({ ann: await hashPassword('secret') }), ...(onVerified && { onVerified }) };
    const users = new PasswordAuthenticator([source]);
    const ended: string[] = [];
    const login = async (name: string, more: Partial<Credentials> = {}) => {
      const { kind } = await users.authenticate({ ...credentials('ann', 'secret'), ...more });
      ended.push(`${name} ${kind}`);
    };
    return { login, ended };
  }

  it('end in their order, although the first one fills the cache', async () => {
    const { login, ended } = await loginsOfAnn();
    const waiting = ['1', '2', '3', '4'].map((name) => login(name));
    await Promise.race(waiting);
    await Promise.all([...waiting, login('5')]);
    expect(ended).toEqual(['1', '2', '3', '4', '5'].map((name) => `${name} accepted`));
  });

  it('end in their order while the stored user is updated', async () => {
    let second: Promise<void> | undefined;
    const { login, ended } = await loginsOfAnn(async () => {
      await new Promise((resolve) => setImmediate(resolve));
      second ??= login('2');
      await new Promise((resolve) => setImmediate(resolve));
    });
    await login('1');
    await second;
    expect(ended).toEqual(['1 accepted', '2 accepted']);
  });

  it('are checked while any of their clients waits, and admit no other password', async () => {
    const { login, ended } = await loginsOfAnn();
    const wrong = { password: Buffer.from('wrong') };
    await Promise.all([login('left', { isAbandoned: () => true }), login('stays'), login('wrong', wrong)]);
    expect(ended).toEqual(expect.arrayContaining(['stays accepted', 'wrong refused']));
  });

  it('share no check after a guess was turned away, because further guesses would cost no hash', async () => {
    const queue = new LoginQueue(systemClock);
    const users = new PasswordAuthenticator([configuredUsers({ ann: await hashPassword('secret') })], queue);
    const login = (password: string) => users.authenticate(credentials('ann', password));
    const waiting = login('secret');
    jest.spyOn(queue, 'isFull', 'get').mockReturnValue(true);
    expect(await login('wrong')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    expect(await login('secret')).toMatchObject({ reasonCode: ReasonCode.serverBusy });
    expect(await waiting).toMatchObject({ kind: 'accepted' });
  });
});
