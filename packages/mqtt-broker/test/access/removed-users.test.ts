import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore, usersPrefix } from '../../src/access/access-store.js';
import { hashPassword } from '../../src/access/password-hash.js';
import { encodeUser, withNewHash } from '../../src/access/user-record.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker } from '../../src/testing/index.js';

const login = (username: string) => ({ username, password: 'secret' });

/** Hashed once, because it takes longer than a test. */
const SECRET = await encodeUser({ password: 'secret', scram: 'kept', role: undefined });

async function withUsers(...names: string[]) {
  const meta = createMemoryMeta();
  const store = new AccessStore(meta);
  for (const name of names) await meta.put(usersPrefix('default') + name, SECRET);
  return { meta, store };
}

describe('Removing a user', () => {
  it('closes the connections of that user, and no others', async () => {
    const { meta, store } = await withUsers('ann', 'bob');
    await using broker = await TestBroker.start({ meta });
    const [ann, again, bob] = [
      await broker.connect(login('ann')),
      await broker.connect({ ...login('ann'), version: 4 }),
      await broker.connect(login('bob')),
    ];
    await store.removeUser('ann');
    await broker.idle();
    expect([ann.isOpen, again.isOpen, bob.isOpen]).toEqual([false, false, true]);
    expect(ann.pending).toMatchObject([{ reasonCode: ReasonCode.administrativeAction }]);
  });

  it('leaves them open on request, also when another user is removed later', async () => {
    const { meta, store } = await withUsers('ann', 'bob', 'eve');
    await using broker = await TestBroker.start({ meta });
    const ann = await broker.connect(login('ann'));
    expect(await store.removeUser('ann', { connections: 'keep' })).toBe('removed');
    expect(await store.removeUser('ann', { connections: 'keep' })).toBe('unknown');
    await store.removeUser('bob');
    await broker.idle();
    expect([ann.isOpen, await store.users()]).toMatchObject([true, [{ name: 'eve' }]]);
    expect((await broker.open().connect(login('ann'))).reasonCode).toBe(ReasonCode.badUserNameOrPassword);
  });

  it('locks out the last user too', async () => {
    const { meta, store } = await withUsers('ann');
    await using broker = await TestBroker.start({ meta });
    await store.removeUser('ann');
    await broker.idle();
    expect((await broker.open().connect(login('ann'))).reasonCode).toBe(ReasonCode.badUserNameOrPassword);
  });

  it('does not affect the same name when it is added again', async () => {
    const { meta, store } = await withUsers('ann', 'bob');
    await using broker = await TestBroker.start({ meta });
    await store.removeUser('ann');
    await store.setUser('ann', 'secret');
    await broker.idle();
    const ann = await broker.connect(login('ann'));
    await store.removeUser('bob');
    await broker.idle();
    expect(ann.isOpen).toBe(true);
  });

  it('refuses a login that was being verified at that moment, also when another user is removed next', async () => {
    const { meta, store } = await withUsers('ann');
    await meta.put('mqtt/default/users/bob', Buffer.from('{}'));
    const authenticate = async () => {
      for (const name of ['ann', 'bob']) {
        await store.removeUser(name);
        await broker.idle();
      }
      return { kind: 'accepted', username: 'ann' } as const;
    };
    await using broker = await TestBroker.start({ meta, hooks: { authenticators: [{ authenticate }] } });
    expect((await broker.open().connect({})).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it('from the password file locks out the last user too', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'removed-users-'));
    const passwordFile = join(folder, 'passwords');
    await writeFile(passwordFile, `ann:${await hashPassword('secret', Buffer.alloc(16))}\n`);
    await using broker = await TestBroker.start({ auth: { passwordFile } });
    await writeFile(passwordFile, '');
    await broker.broker.reconfigure({ rules: [], limits: {} });
    await rm(folder, { recursive: true });
    expect((await broker.open().connect(login('ann'))).reasonCode).toBe(ReasonCode.badUserNameOrPassword);
  });

  it('from the password file closes its connections, unless the name is a user elsewhere', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'removed-users-'));
    const passwordFile = join(folder, 'passwords');
    const hash = await hashPassword('secret', Buffer.alloc(16));
    await writeFile(passwordFile, `ann:${hash}\nbob:${hash}\n`);
    const { meta } = await withUsers('bob');
    await using broker = await TestBroker.start({ meta, auth: { passwordFile } });
    const [ann, bob] = [await broker.connect(login('ann')), await broker.connect(login('bob'))];
    await writeFile(passwordFile, `eve:${hash}\n`);
    await broker.broker.reconfigure({ rules: [], limits: {} });
    await broker.idle();
    await rm(folder, { recursive: true });
    expect([ann.isOpen, bob.isOpen]).toEqual([false, true]);
  });
});

describe('Changing a password', () => {
  it('closes the connections of that user, unless it is the same password or they are to be kept', async () => {
    const { meta, store } = await withUsers('ann', 'bob');
    await using broker = await TestBroker.start({ meta });
    const [ann, bob] = [await broker.connect(login('ann')), await broker.connect(login('bob'))];
    await store.setUser('ann', 'secret');
    await store.setRole('ann', 'operate');
    await store.setUser('ann', 'second', { connections: 'keep' });
    await broker.idle();
    expect(ann.isOpen).toBe(true);
    await store.setUser('ann', 'third');
    await broker.idle();
    expect([ann.isOpen, bob.isOpen]).toEqual([false, true]);
  });

  it('is told apart from a rehash in a record without a password id', async () => {
    const { meta } = await withUsers();
    const key = `${usersPrefix('default')}ann`;
    const record = Buffer.from(JSON.stringify({ ...JSON.parse(String(SECRET)), passwordId: undefined }));
    await meta.put(key, record);
    await using broker = await TestBroker.start({ meta });
    const ann = await broker.connect(login('ann'));
    await meta.put(key, await withNewHash(record, 'secret'));
    await broker.idle();
    expect(ann.isOpen).toBe(true);
    // An earlier release sets the same password again.
    await meta.put(key, Buffer.from(JSON.stringify({ hash: await hashPassword('secret', Buffer.alloc(16)) })));
    await broker.idle();
    expect(ann.isOpen).toBe(true);
    await new AccessStore(meta).setUser('ann', 'another');
    await broker.idle();
    expect(ann.isOpen).toBe(false);
  });

  it('in the password file closes the connections of that user, but a shadowed change does not', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'removed-users-'));
    const passwordFile = join(folder, 'passwords');
    const { hash } = JSON.parse(String(SECRET));
    await writeFile(passwordFile, `ann:${hash}\nbob:${hash}\n`);
    const { meta } = await withUsers('bob');
    await using broker = await TestBroker.start({ meta, auth: { passwordFile } });
    const [ann, bob] = [await broker.connect(login('ann')), await broker.connect(login('bob'))];
    await writeFile(passwordFile, `ann:${await hashPassword('new', Buffer.alloc(16))}\nbob:${hash}\n`);
    await meta.put(`${usersPrefix('default')}bob`, Buffer.from('{"hash":"another","passwordId":"new"}'));
    await broker.broker.reconfigure({ rules: [], limits: {} });
    await broker.idle();
    await rm(folder, { recursive: true });
    expect([ann.isOpen, bob.isOpen]).toEqual([false, true]);
  });
});
