import { once } from 'node:events';
import { connect as connectHttp2, constants } from 'node:http2';
import { type AddressInfo, connect, createServer } from 'node:net';
import { Duplex } from 'node:stream';
import {
  Server,
  ServerCredentials,
  type ServerErrorResponse,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { RuntimeError } from '../src/errors.js';
import { NodeCallError, stillStarting, unsupportedByVersion } from '../src/node-call-error.js';
import { NODE_SERVICE, NodeCalls, nodeService } from '../src/rpc-nodes.js';

it('an unreachable node yields a readable error', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo; // it listens on TCP
  server.close();
  await once(server, 'close');
  const calls = new NodeCalls({ secret: undefined, credentials: undefined });
  await expect(calls.broker(`127.0.0.1:${port}`)).rejects.toMatchObject({
    code: 'NO_ANSWER',
    failure: 'unreachable',
    message: `no connection (connect ECONNREFUSED 127.0.0.1:${port})`,
  });
});

/** Resolves to the error of a call to this service. */
async function errorFrom(service: UntypedServiceImplementation): Promise<unknown> {
  const server = new Server();
  server.addService(NODE_SERVICE, service);
  const port = await new Promise((resolve) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
  );
  return await new NodeCalls({ secret: undefined, credentials: undefined })
    .ask(`127.0.0.1:${port}`, { question: 'command', input: {}, timeoutMs: 30_000 })
    .catch((error: unknown) => error)
    .finally(() => server.forceShutdown());
}

it.each([
  [new NodeCallError('USAGE', 'other words', 'starting'), 'starting'],
  [new NodeCallError('USAGE', 'other words', 'unsupported'), 'unsupported'],
  [new RuntimeError('USAGE', 'its version is fine'), undefined],
  [new NodeCallError('NO_ANSWER', 'no connection', 'unreachable'), undefined],
])('the kind of a refusal does not depend on its words (%#)', async (refusal, failure) => {
  const refuse = () => Promise.reject(refusal);
  const service = nodeService({ broker: refuse, clients: refuse, change: refuse, ask: refuse });
  expect(await errorFrom(service)).toMatchObject({ code: 'USAGE', message: refusal.message, failure });
});

it.each([
  [status.FAILED_PRECONDITION, 'it does not have the broker role', undefined],
  [status.UNIMPLEMENTED, '', 'unsupported'],
  [status.UNAUTHENTICATED, 'any words', 'unauthenticated'],
])('recognizes status %d "%s" without a failure code', async (code, details, failure) => {
  const ask = (_: unknown, answer: (error: Partial<ServerErrorResponse>) => void) => answer({ code, details });
  expect(await errorFrom({ ask })).toMatchObject({ failure });
});

it.each(['cancelled the call', 'closed the connection'])(
  'a command does not start if its caller has %s',
  async (how) => {
    const started: unknown[] = [];
    const refuse = () => Promise.reject(new RuntimeError('USAGE', 'not in this test'));
    const ask = async (_: string, input: unknown) => ({ count: started.push(input) });
    const server = new Server();
    server.addService(NODE_SERVICE, nodeService({ broker: refuse, clients: refuse, change: refuse, ask }));
    using _ = { [Symbol.dispose]: () => server.forceShutdown() };
    const port = await new Promise<number>((resolve) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
    );
    // What is sent while the node hangs reaches it all at once.
    let unread: Buffer[] | undefined;
    const socket = connect(port, '127.0.0.1');
    const link = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _encoding, done) => {
        if (unread === undefined) socket.write(chunk);
        else unread.push(chunk);
        done();
      },
    });
    socket.on('data', (chunk) => link.push(chunk));
    const session = connectHttp2('http://node', { createConnection: () => link });
    const send = (input: string) => {
      const { path, requestSerialize } = NODE_SERVICE.ask;
      const message = requestSerialize({ question: 'command', input: JSON.stringify(input) });
      const call = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
      return call.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message])).resume();
    };
    await once(send('awaited'), 'close');

    const held: Buffer[] = [];
    unread = held;
    const call = send('abandoned');
    await once(call, 'finish');
    await until(() => Buffer.concat(held).includes('abandoned'));
    if (how === 'cancelled the call') {
      const sent = held.length;
      call.close(constants.NGHTTP2_CANCEL);
      await until(() => held.length > sent);
      socket.write(Buffer.concat(held));
    } else socket.end(Buffer.concat(held));

    const calls = new NodeCalls({ secret: undefined, credentials: undefined });
    await calls.ask(`127.0.0.1:${port}`, { question: 'command', input: { isLater: true }, timeoutMs: 30_000 });
    session.destroy();
    socket.destroy();
    expect(started).toEqual(['awaited', { isLater: true }]);
  },
);

it('keeps the words that the commands of earlier releases match', () => {
  expect(stillStarting().message).toContain('still starting');
  expect(unsupportedByVersion('query').message).toMatch(/^its version/);
});
