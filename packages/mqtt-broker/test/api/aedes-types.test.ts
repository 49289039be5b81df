// A typed aedes program with only its import changed. The type check is the main assertion.

import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import type * as library from 'aedes';
import { Aedes, type AedesOptions, AuthErrorCode, type AuthorizePublishHandler, type Client } from '../../src/aedes.js';

it('has one Client type for handlers and events, and the callbacks of aedes', async () => {
  const users = new WeakMap<Client, string>();
  const returnCode: AuthErrorCode = AuthErrorCode.NOT_AUTHORIZED;
  const authorizePublish: AuthorizePublishHandler = (client, _packet, done) =>
    done(client && !users.has(client) ? new Error('unknown') : null);
  const options: AedesOptions = { logger: {}, authorizePublish };
  const aedes = await Aedes.createBroker({
    ...(options satisfies library.AedesOptions),
    preConnect: (client, _packet, done) => done(null, !users.has(client)),
  });
  aedes.authenticate = (client, username, _password, done) => {
    users.set(client, username ?? '');
    done(Object.assign(new Error('refused'), { returnCode }), false);
  };
  aedes.authorizeForward = (client: Client, packet) => (users.has(client) ? packet : null);
  const { authorizeSubscribe } = aedes;
  aedes.authorizeSubscribe = (client: library.Client, asked, done) => authorizeSubscribe(client, asked, done);
  aedes.on('clientDisconnect', (client) => users.delete(client));

  await new Promise<void>((resolve) => aedes.subscribe('t', () => {}, resolve));
  await new Promise<void>((resolve) => aedes.unsubscribe('t', () => {}, resolve));
  await new Promise<void>((resolve) => aedes.close(resolve));
  await promisify(aedes.close.bind(aedes))();
  aedes.close((error) => expect(error?.message).toBeUndefined());
  expect((aedes satisfies library.Aedes).closed).toBe(true);
});
