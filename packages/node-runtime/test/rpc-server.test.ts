import { once } from 'node:events';
import { connect } from 'node:http2';
import { createServer } from 'node:net';
import {
  type CallOptions,
  Client,
  credentials,
  type handleBidiStreamingCall,
  type handleClientStreamingCall,
  type handleServerStreamingCall,
  type handleUnaryCall,
  Metadata,
  type ServiceDefinition,
  status,
} from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Address } from '../src/config/address.js';
import { HealthClient, HealthCheckResponse_ServingStatus as ServingStatus } from '../src/gen/grpc/health/v1/health.js';
import { Health } from '../src/health.js';
import { PeerLiveness } from '../src/rpc-peer-liveness.js';
import { type RpcServer, type RpcServerOptions, startRpcServer } from '../src/rpc-server.js';

// A service with one method of each kind, using plain text messages.
const text = {
  requestSerialize: (value: string) => Buffer.from(value),
  requestDeserialize: (bytes: Buffer) => bytes.toString(),
  responseSerialize: (value: string) => Buffer.from(value),
  responseDeserialize: (bytes: Buffer) => bytes.toString(),
};
const echo = {
  unary: { path: '/test.Echo/Unary', requestStream: false, responseStream: false, ...text },
  collect: { path: '/test.Echo/Collect', requestStream: true, responseStream: false, ...text },
  repeat: { path: '/test.Echo/Repeat', requestStream: false, responseStream: true, ...text },
  chat: { path: '/test.Echo/Chat', requestStream: true, responseStream: true, ...text },
} as const;
const definition: ServiceDefinition = echo;

const unary: handleUnaryCall<string, string> = (call, answer) => answer(null, `echo ${call.request}`);
const collect: handleClientStreamingCall<string, string> = (call, answer) => {
  const parts: string[] = [];
  call.on('data', (part: string) => parts.push(part));
  call.on('end', () => answer(null, parts.join('+')));
};
const repeat: handleServerStreamingCall<string, string> = (call) => {
  call.write(call.request);
  call.write(call.request);
  call.end();
};
const chat: handleBidiStreamingCall<string, string> = (call) => {
  call.on('data', (part: string) => call.write(part.toUpperCase()));
  call.on('end', () => call.end());
};
const implementation = { unary, collect, repeat, chat };

const LOOPBACK: Address = { host: '127.0.0.1', port: 0 };
const SECRET = 'correct horse battery staple';
const open: { close(): unknown }[] = [];

afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.close();
});

async function start(options: Partial<RpcServerOptions> = {}, activity = 'starting meta') {
  const health = new Health({ checks: ['all'] });
  const warnings: object[] = [];
  const said: unknown[] = [];
  const warn = (fields: object | string, text?: string) => {
    warnings.push(Object(fields));
    said.push(text);
  };
  const log = { ...nullLogger, warn };
  const rpc = await startRpcServer(
    { bind: LOOPBACK, services: [definition], ...options },
    { health, log, activity: () => activity },
  );
  open.push(rpc);
  return { rpc, health, warnings, said };
}

function clientOf(rpc: RpcServer): Client {
  const client = new Client(`127.0.0.1:${rpc.address.port}`, credentials.createInsecure());
  open.push(client);
  return client;
}

function bearer(secret: string | undefined): Metadata {
  const metadata = new Metadata();
  if (secret !== undefined) metadata.set('authorization', `Bearer ${secret}`);
  return metadata;
}

type Outcome = { readonly code: status; readonly details: string } | { readonly received: readonly string[] };

/** Calls each of the four methods once, and returns the responses or error statuses. */
function callAll(client: Client, metadata: Metadata): Promise<readonly Outcome[]> {
  const { requestSerialize: encode, responseDeserialize: decode } = text;
  const options: CallOptions = {};
  const single = (call: (done: (error: unknown, value?: string) => void) => void) =>
    new Promise<Outcome>((resolve) => {
      call((error, value) => resolve(error ? outcomeOf(error) : { received: [value ?? ''] }));
    });
  const streamed = (stream: NodeJS.ReadableStream) =>
    new Promise<Outcome>((resolve) => {
      const received: string[] = [];
      stream.on('data', (value) => received.push(String(value)));
      stream.on('error', (error) => resolve(outcomeOf(error)));
      stream.on('end', () => resolve({ received }));
    });
  const talk = client.makeBidiStreamRequest(echo.chat.path, encode, decode, metadata, options);
  talk.write('a');
  talk.end();
  return Promise.all([
    single((done) => client.makeUnaryRequest(echo.unary.path, encode, decode, 'hi', metadata, options, done)),
    single((done) => {
      const stream = client.makeClientStreamRequest(echo.collect.path, encode, decode, metadata, options, done);
      stream.write('a');
      stream.write('b');
      stream.end();
    }),
    streamed(client.makeServerStreamRequest(echo.repeat.path, encode, decode, 'r', metadata, options)),
    streamed(talk),
  ]);
}

function outcomeOf(error: unknown): Outcome {
  const { code, details } = error as { code: status; details: string }; // grpc-js errors carry both
  return { code, details };
}

const ANSWERS = [{ received: ['echo hi'] }, { received: ['a+b'] }, { received: ['r', 'r'] }, { received: ['A'] }];

describe('a service', () => {
  it('returns UNAVAILABLE with the current activity until it is mounted, for all four call types', async () => {
    const { rpc } = await start();
    const client = clientOf(rpc);
    const starting = { code: status.UNAVAILABLE, details: 'starting meta' };
    expect(await callAll(client, new Metadata())).toEqual([starting, starting, starting, starting]);
    rpc.mount(definition, implementation);
    expect(await callAll(client, new Metadata())).toEqual(ANSWERS);
  });

  it('must be declared before it is mounted', async () => {
    const { rpc } = await start({ services: [] });
    expect(() => rpc.mount(definition, implementation)).toThrow('declared');
  });
});

describe('the shared secret', () => {
  it('is required to reach any service', async () => {
    const { rpc, warnings } = await start({ secret: SECRET });
    rpc.mount(definition, implementation);
    const client = clientOf(rpc);
    expect(await callAll(client, bearer(SECRET))).toEqual(ANSWERS);
    expect(warnings).toEqual([]);
    for (const wrong of [undefined, '', `${SECRET} `.repeat(2), SECRET.slice(1), SECRET.toUpperCase()]) {
      for (const outcome of await callAll(client, bearer(wrong))) {
        expect(outcome).toMatchObject({
          code: status.UNAUTHENTICATED,
          details: expect.stringContaining('grpc.secret'),
        });
      }
    }
    const said = { caller: expect.stringContaining('127.0.0.1'), reason: expect.stringContaining('grpc.secret') };
    expect(warnings).toEqual([said, said]); // out of 20 calls
  });

  it('is also accepted as a token, and not required for open methods', async () => {
    const { rpc } = await start({ secret: SECRET, openMethods: [echo.unary.path] });
    rpc.mount(definition, implementation);
    const client = clientOf(rpc);
    const token = new Metadata();
    token.set('token', SECRET);
    expect(await callAll(client, token)).toEqual(ANSWERS);
    const [open, ...others] = await callAll(client, new Metadata());
    expect(open).toEqual(ANSWERS[0]);
    for (const outcome of others) expect(outcome).toMatchObject({ code: status.UNAUTHENTICATED });
  });

  it('is not required for the health service', async () => {
    const { rpc } = await start({ secret: SECRET });
    expect(await checkHealth(rpc)).toBe(ServingStatus.NOT_SERVING);
  });
});

describe('grpc.health.v1', () => {
  it('returns SERVING if every check passes, and does not report individual services', async () => {
    const { rpc, health } = await start();
    expect(await checkHealth(rpc)).toBe(ServingStatus.NOT_SERVING);
    health.bind('all', () => ({ ok: true }));
    expect(await checkHealth(rpc)).toBe(ServingStatus.SERVING);
    await expect(checkHealth(rpc, 'test.Echo')).rejects.toMatchObject({ code: status.NOT_FOUND });
  });

  it('sends a watcher the current state, and NOT_SERVING when the server closes', async () => {
    const { rpc } = await start();
    const states: ServingStatus[] = [];
    const stream = healthClient(rpc).watch({ service: '' });
    const first = new Promise<void>((resolve) => stream.once('data', () => resolve()));
    stream.on('data', (response: { status: ServingStatus }) => states.push(response.status));
    await first;
    const ended = new Promise<void>((resolve) => stream.on('end', resolve));
    await rpc.close();
    await ended;
    expect(states).toEqual([ServingStatus.NOT_SERVING, ServingStatus.NOT_SERVING]);
  });
});

describe('grpc.health.v1 with a service name', () => {
  it('keeps a watch on an unknown service open, and reports it once', async () => {
    const { rpc } = await start();
    const stream = healthClient(rpc).watch({ service: 'test.Other' });
    const states: ServingStatus[] = [];
    let ended = false;
    stream.on('end', () => {
      ended = true;
    });
    const first = new Promise<void>((resolve) => stream.once('data', () => resolve()));
    stream.on('data', (response: { status: ServingStatus }) => states.push(response.status));
    await first;
    await checkHealth(rpc); // after a full round trip
    expect({ states, ended }).toEqual({ states: [ServingStatus.SERVICE_UNKNOWN], ended: false });
  });

  it('confirms that a process is alive only for its own id', async () => {
    const { rpc } = await start({ processId: 'this one' });
    const peers = new PeerLiveness({ credentials: undefined, clock: systemClock });
    open.push(peers);
    const grpc = `localhost:${rpc.address.port}`;
    expect(await peers.ask({ grpc, process: 'another' })).toBe('silent'); // its address may lead to the wrong machine
    expect(await peers.ask({ grpc, process: 'this one' })).toBe('answers');
    await rpc.close();
    let state = 'answers';
    // a closing connection is inconclusive
    while (state !== 'gone') state = await peers.ask({ grpc, process: 'this one' });
    expect(state).toBe('gone');
    expect(await peers.ask({ grpc, process: 'another' })).toBe('silent'); // a firewall may be refusing the connection
  });

  it('reports a process as gone if another one responds at its address', async () => {
    const peers = new PeerLiveness({ credentials: undefined, clock: systemClock });
    open.push(peers);
    const { rpc: before } = await start({ processId: 'the one before' });
    const ofBefore = { grpc: `127.0.0.1:${before.address.port}`, process: 'the one before' };
    expect(await peers.ask(ofBefore)).toBe('answers');
    await before.close();
    await start({ processId: 'this one', bind: before.address });
    let state = 'silent';
    while (state === 'silent') state = await peers.ask(ofBefore); // the closed connection is inconclusive
    expect(state).toBe('gone');
  });
});

it('detects and logs a process with a copy of its data directory, excluding itself', async () => {
  const { rpc, warnings } = await start({ processId: 'this one', directoryId: 'a' });
  const peers = new PeerLiveness({ credentials: undefined, clock: systemClock });
  open.push(peers);
  const has = (directoryId: string, askedBy: string) =>
    peers.hasDirectory(`127.0.0.1:${rpc.address.port}`, { directoryId, askedBy });
  expect([await has('a', 'this one'), await has('b', 'another'), warnings]).toEqual([false, false, []]);
  expect(await has('a', 'another')).toBe(true);
  expect(warnings).toEqual([{ caller: expect.stringContaining('127.0.0.1') }]);
});

it('logs a starting process whose cluster name or node id conflicts', async () => {
  const node = { clusterName: 'ours', nodeId: 3 };
  const { rpc, said } = await start({ processId: 'this one', node });
  const peers = new PeerLiveness({ credentials: undefined, clock: systemClock });
  open.push(peers);
  const introduce = (other: object) =>
    peers.introduce(`127.0.0.1:${rpc.address.port}`, { ...node, processId: 'another', ...other });
  await introduce({ processId: 'this one' });
  await introduce({ nodeId: 4 });
  expect(said).toEqual([]);
  await introduce({});
  await introduce({ clusterName: 'theirs', nodeId: 4 });
  expect(said).toEqual([
    expect.stringContaining('with the node_id of this node'),
    expect.stringContaining('a node of another cluster'),
  ]);
});

describe('listening', () => {
  it('on a port in use names the address and the setting', async () => {
    const squatter = createServer();
    await new Promise<void>((resolve) => squatter.listen(LOOPBACK, resolve));
    open.push(squatter);
    const { port } = squatter.address() as { port: number }; // it listens
    await expect(start({ bind: { host: '127.0.0.1', port } })).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: `the gRPC server cannot listen on 127.0.0.1:${port}: the port is in use. Stop the other process (ss -ltnp shows it), or choose another port: --set grpc.bind=127.0.0.1:${port + 1}`,
    });
  });

  it('on an address of another machine explains the error', async () => {
    await expect(start({ bind: { host: '192.0.2.1', port: 0 } })).rejects.toMatchObject({ code: 'ADDRESS_UNUSABLE' });
  });

  it.each([
    ['within its deadline', { closeDeadlineMs: 50 }],
    ['at once if it is forced to', { closeDeadlineMs: 3_600_000, forceClose: AbortSignal.abort() }],
  ])('closes %s, although a stream is open', async (_, options) => {
    const { rpc } = await start(options);
    rpc.mount(definition, implementation);
    const { requestSerialize: encode, responseDeserialize: decode } = text;
    const stream = clientOf(rpc).makeBidiStreamRequest(echo.chat.path, encode, decode, new Metadata(), {});
    const ended = new Promise<Outcome>((resolve) => stream.on('error', (error) => resolve(outcomeOf(error))));
    const echoed = new Promise((resolve) => stream.once('data', resolve));
    stream.write('a');
    expect(await echoed).toBe('A');
    await rpc.close();
    expect(await ended).toMatchObject({ code: status.CANCELLED });
  });
});

function healthClient(rpc: RpcServer): HealthClient {
  const client = new HealthClient(`127.0.0.1:${rpc.address.port}`, credentials.createInsecure());
  open.push(client);
  return client;
}

function checkHealth(rpc: RpcServer, service = ''): Promise<ServingStatus> {
  return new Promise((resolve, reject) => {
    healthClient(rpc).check({ service }, (error, response) => (error ? reject(error) : resolve(response.status)));
  });
}

it('listens on an address given as text, and rejects one without a port', async () => {
  const rpc = await startRpcServer({ bind: '127.0.0.1:0', services: [] });
  open.push(rpc);
  expect(rpc.address.host).toBe('127.0.0.1');
  expect(rpc.address.port).toBeGreaterThan(0);
  await expect(startRpcServer({ bind: '127.0.0.1', services: [] })).rejects.toMatchObject({ code: 'ADDRESS_UNUSABLE' });
});

it('announces a receive window of 16 MiB', async () => {
  const { rpc } = await start();
  const session = connect(`http://127.0.0.1:${rpc.address.port}`);
  open.push(session);
  expect(await once(session, 'remoteSettings')).toMatchObject([{ initialWindowSize: 2 ** 24 }]);
});
