// Users in the metadata: how a successful login upgrades their stored credentials.

import { randomBytes, scryptSync } from 'node:crypto';
import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { PasswordAuthenticator } from '../src/access/password-authenticator.js';
import { formatPasswordHash } from '../src/access/password-hash.js';
import { StoredUserAuthenticator } from '../src/access/stored-user-authenticator.js';

const KEY = 'mqtt/default/users/ann';

it('a weak hash is replaced when its user logs in', async () => {
  const meta = createMemoryMeta();
  const salt = randomBytes(16);
  const key = scryptSync('secret', salt, 32, { cost: 1024, blockSize: 8, parallelization: 1 });
  const hash = formatPasswordHash({ kind: 'scrypt', cost: 1024, blockSize: 8, parallelization: 1, salt, key });
  const { revision } = await meta.put(KEY, Buffer.from(JSON.stringify({ hash, scram: 'none' })));
  const kept = await StoredUserAuthenticator.open({
    meta,
    tenant: 'default',
    clock: new ManualClock(),
    logger: nullLogger,
  });
  const transact = jest.spyOn(meta, 'transact');
  const users = new PasswordAuthenticator([kept]);
  const peer = { address: '192.0.2.1', port: 1, scope: 'remote' } as const;
  const credentials = { clientId: 'c', username: 'ann', password: Buffer.from('secret'), peer, version: 5 } as const;
  expect(await users.authenticate(credentials)).toMatchObject({ kind: 'accepted' });
  for await (const { events } of meta.watch({ key: KEY }, { fromRevision: revision + 1 })) {
    if (events.length === 0) continue;
    break;
  }
  const { value } = (await meta.get(KEY)) ?? { value: '' };
  expect(JSON.parse(String(value))).toEqual({
    hash: expect.stringMatching(/^scrypt\$16384\$8\$5\$/),
    scram: 'none',
    passwordId: expect.any(String),
  });
  const [compared] = transact.mock.calls[0]?.[0].when ?? [];
  const before = Buffer.isBuffer(compared?.than) ? compared.than : undefined;
  expect(compared).toMatchObject({ is: 'equal' }); // the form that a MetaClient written for 0.3.0 reads
  expect(before?.buffer.byteLength).toBe(before?.length); // a cached user pins no other memory
  kept.close();
});

it('the upgrade of a stored password does not recreate a user who is removed concurrently', async () => {
  const meta = createMemoryMeta();
  await meta.put(KEY, Buffer.from('{}')); // no verifier for SCRAM yet
  const kept = await StoredUserAuthenticator.open({
    meta,
    tenant: 'default',
    clock: new ManualClock(),
    logger: nullLogger,
  });
  const transact = jest.spyOn(meta, 'transact');
  const verified = kept.onVerified('ann', Buffer.from('secret'));
  await meta.delete({ key: KEY });
  transact.mockClear();
  await verified;
  await expect(transact.mock.results[0]?.value).resolves.toMatchObject({ succeeded: false });
  expect(await meta.get(KEY)).toBeUndefined();
  kept.close();
});
