// Logins that must fail, and one that times out before CONNACK.

import { scryptSync } from 'node:crypto';
import { expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ScramAuthenticator } from '../../src/access/scram-authenticator.js';
import { formatScramVerifier, scramVerifierOf } from '../../src/access/scram-verifier.js';
import { ConnectCoordinator } from '../../src/engine/session-lifecycle/connect-coordinator.js';
import { ReasonCode } from '../../src/protocol/reason-codes.js';
import { TestBroker } from '../../src/testing/index.js';
import { ScramClient } from '../support/scram-client.js';

it('A recorded SCRAM login cannot be replayed', async () => {
  const verifier = await scramVerifierOf('secret', { salt: Buffer.alloc(16), iterations: 4096 });
  const scram = new ScramAuthenticator({ scramSize: 1, scramOf: () => verifier });
  const client = new ScramClient('ann', 'secret');
  const [login, replay] = [scram.begin(), scram.begin()];
  const challenge = await login.next(client.first());
  const proof = client.final(challenge.kind === 'continue' ? challenge.data : undefined);
  expect(await login.next(proof)).toMatchObject({ kind: 'accepted', username: 'ann' });
  await replay.next(client.first());
  expect(await replay.next(proof)).toMatchObject({ kind: 'refused' });
});

it('A configured user takes precedence over a stored one of the same name, with a password and with SCRAM', async () => {
  const meta = createMemoryMeta();
  const salt = Buffer.alloc(16);
  const quickHash = (password: string) =>
    `scrypt$2$1$1$${salt.toString('base64')}$${scryptSync(password, salt, 32, { N: 2, r: 1, p: 1 }).toString('base64')}`;
  const verifier = formatScramVerifier(await scramVerifierOf('stored', { salt, iterations: 4096 }));
  await meta.put('mqtt/default/users/ann', Buffer.from(JSON.stringify({ hash: quickHash('stored'), scram: verifier })));
  const users = { ann: quickHash('configured') };
  await using broker = await TestBroker.start({ meta, auth: { users } });
  const connect = async (password: string) => (await broker.open().connect({ username: 'ann', password })).reasonCode;
  expect([await connect('configured'), await connect('stored')]).toEqual([0, ReasonCode.badUserNameOrPassword]);

  const [client, scram] = [broker.open(), new ScramClient('ann', 'stored')];
  const carrying = (authenticationData: Buffer) => ({ authenticationMethod: 'SCRAM-SHA-256', authenticationData });
  client.sendConnect({ properties: carrying(scram.first()) });
  const proof = scram.final((await client.receive('auth')).properties?.authenticationData);
  client.auth({ reasonCode: ReasonCode.continueAuthentication, properties: carrying(proof) });
  expect((await client.receive('connack')).reasonCode).toBe(ReasonCode.notAuthorized);
});

it('A session expires if its CONNECT times out just after it was attached', async () => {
  await using broker = await TestBroker.start();
  const fields = { clientId: 'c', cleanStart: false, properties: { sessionExpiryInterval: 10 } };
  const client = broker.open();
  const { attach } = ConnectCoordinator.prototype;
  const delayed = jest.spyOn(ConnectCoordinator.prototype, 'attach');
  delayed.mockImplementationOnce(async function (this: ConnectCoordinator, request) {
    const outcome = await attach.call(this, request);
    await broker.advance('1m');
    return outcome;
  });
  client.sendConnect(fields);
  await client.closed;
  await delayed.mock.results[0]?.value;
  delayed.mockRestore();
  await broker.idle();
  await broker.advance('1m');
  expect(broker.broker.stats).toMatchObject({ sessions: 0, sessionsOnline: 0 });
});
