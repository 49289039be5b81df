// The broker keeps no password after CONNACK.

import { once } from 'node:events';
import { connect } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Authenticator, createBroker } from '../../src/index.js';
import { encodeConnect } from '../../src/protocol/encode.js';
import { TestBroker } from '../../src/testing/test-broker.js';

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

const will = { topicName: 'gone', payload: Buffer.from('x'), qos: 1, retain: false, properties: undefined } as const;
const LOGIN = { clientId: 'pump', username: 'ann', cleanStart: false, will };
const connectBytes = () =>
  encodeConnect({
    ...LOGIN,
    password: Buffer.from('secret'),
    protocolVersion: 4,
    keepAlive: 0,
    properties: undefined,
    bridge: false,
  });

function observing(onPassword: (password: Buffer) => void): Authenticator {
  return {
    authenticate: ({ username, password }) => {
      if (password) onPassword(password);
      return { kind: 'accepted', username };
    },
  };
}

it('A session does not refer to the password of its CONNECT', async () => {
  const passwords: WeakRef<Buffer>[] = [];
  await using test = await TestBroker.start({
    hooks: { authenticators: [observing((one) => passwords.push(new WeakRef(one)))] },
  });
  await test.connect({ ...LOGIN, version: 4, password: 'secret' });
  await test.advance('1s');
  collectGarbage();
  expect(passwords.map((one) => one.deref())).toEqual([undefined]);
});

it('A password is erased from the read buffer, but a handler can keep its copy', async () => {
  const seen: { password?: Buffer; rest?: Buffer } = {};
  await using broker = await createBroker({
    logger: nullLogger,
    listeners: [{ kind: 'tcp', host: '127.0.0.1', port: 0 }],
    hooks: {
      authenticators: [observing((password) => Object.assign(seen, { password }))],
      onConnect: (_, request) => {
        const payload = request.will?.payload;
        if (payload) seen.rest = Buffer.from(payload.buffer, payload.byteOffset, 14);
        return 'allow';
      },
    },
  });
  const socket = connect(broker.addresses[0]?.port ?? 0, '127.0.0.1');
  socket.write(connectBytes());
  await once(socket, 'data');
  socket.destroy();
  expect([String(seen.password), String(seen.rest)]).toEqual(['secret', `x\0\x03ann\0\x06${'\0'.repeat(6)}`]);
});

it('The buffer of an in-process client is not changed', async () => {
  await using test = await TestBroker.start();
  const bytes = connectBytes();
  const client = test.open({ version: 4 });
  client.link.send(bytes);
  await client.receive('connack');
  expect(bytes).toEqual(connectBytes());
});
