import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from './access-store.js';
import { configuredUsers, PasswordAuthenticator } from './password-authenticator.js';
import { hashPassword } from './password-hash.js';
import { PasswordHashQueue } from './password-hash-queue.js';

it('runs two jobs at a time, alternates between queues, and rejects only jobs for the full queue', async () => {
  const [flooded, other] = [new PasswordHashQueue(4), new PasswordHashQueue(4)];
  const started: string[] = [];
  let [running, most] = [0, 0];
  const job = (name: string) => async () => {
    started.push(name);
    most = Math.max(most, ++running);
    await Promise.resolve();
    running--;
  };
  const flood = [...'abcdef'].map((name) => flooded.run(job(name)));
  const refused = flooded.run(job('g'));
  const served = other.run(job('X'));
  await expect(refused).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED', next: 'later' });
  await Promise.all([...flood, served]);
  expect([started.join(''), most]).toEqual(['abcXdef', 2]);
});

it('starts the next job when a job fails', async () => {
  const queue = new PasswordHashQueue(4);
  const fail = () => {
    throw new RangeError('no memory');
  };
  const results = await Promise.allSettled([queue.run(fail), queue.run(fail), queue.run(async () => 1)]);
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled']);
});

const store = new AccessStore(createMemoryMeta());
const users = new PasswordAuthenticator([configuredUsers({ ann: `scrypt$2$1$1$c2FsdHNhbHRzYWx0$${'A'.repeat(32)}` })]);
const peer = { address: '127.0.0.1', port: 1, scope: 'loopback' } as const;

it.each<[string, () => unknown]>([
  [
    'an MQTT login',
    () => users.authenticate({ clientId: 'c', username: 'ann', password: undefined, peer, version: 5 }),
  ],
  ['an HTTP login', () => store.verifyPassword('ann', 'guess')],
  ['setting a password', () => store.setUser('bob', 'secret')],
  ['hashPassword()', () => hashPassword('secret', Buffer.alloc(16))],
])('%s goes through the queue', async (_, enter) => {
  const run = jest.spyOn(PasswordHashQueue.prototype, 'run').mockRejectedValue(new RangeError('queued'));
  try {
    await expect(enter()).rejects.toThrow('queued');
  } finally {
    run.mockRestore();
  }
});
