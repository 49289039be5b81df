// Redis Streams and NATS JetStream as stores. The protocols are written by hand, because a client library would use
// more CPU than the server.

import { connect, type Socket } from 'node:net';
import { type Append, RECORD, type Store } from './append-loop.js';
import { writeConfig } from './brokers.js';
import { jetStreamConfig, type NatsPeer } from './peers.js';
import { freePort, launch, stop, waitForPort } from './processes.js';

/** Appends in order over one connection; replies come in the same order. */
interface StreamProtocol {
  readonly args: (port: number, directory: string) => readonly string[];
  readonly hello: Buffer;
  /** Returns whether the server's output shows that appends can start. */
  readonly isReady: (output: string) => boolean;
  readonly append: Buffer;
  /** Returns the number of acknowledgements in complete lines of output. Throws if an append was rejected. */
  readonly acknowledged: (text: string) => number;
}

const NATS_STREAM = JSON.stringify({ name: 'bench', subjects: ['bench'], storage: 'file', retention: 'limits' });

export const nats = (peer: NatsPeer): StreamProtocol => ({
  args: (port, directory) => [
    '-c',
    writeConfig(directory, [`listen: 127.0.0.1:${port}`, jetStreamConfig(peer, directory)]),
  ],
  hello: Buffer.from(
    `CONNECT {"verbose":false,"lang":"bench","version":"1"}\r\nSUB in.* 1\r\nPUB $JS.API.STREAM.CREATE.bench in.made ${NATS_STREAM.length}\r\n${NATS_STREAM}\r\n`,
  ),
  isReady: (output) => output.includes('"did_create":true'),
  append: Buffer.concat([Buffer.from(`PUB bench in.a ${RECORD.length}\r\n`), RECORD, Buffer.from('\r\n')]),
  acknowledged: (text) => {
    if (text.includes('"error"') || text.includes('-ERR'))
      throw new Error(`NATS rejected an append: ${text.slice(0, 200)}`);
    return text.split('"stream":"bench"').length - 1;
  },
});

export const redis: StreamProtocol = {
  args: (port, directory) => {
    const persistence = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
    return ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory, ...persistence];
  },
  hello: Buffer.from('PING\r\n'),
  isReady: (output) => output.includes('+PONG'),
  append: Buffer.concat([
    Buffer.from(`*5\r\n$4\r\nXADD\r\n$5\r\nbench\r\n$1\r\n*\r\n$1\r\nv\r\n$${RECORD.length}\r\n`),
    RECORD,
    Buffer.from('\r\n'),
  ]),
  acknowledged: (text) => {
    if (text.startsWith('-') || text.includes('\n-'))
      throw new Error(`Redis rejected an append: ${text.slice(0, 200)}`);
    return text.split('$').length - 1; // each response is one string, the entry ID
  },
};

export async function openStream(program: string, protocol: StreamProtocol, directory: string): Promise<Store> {
  const port = await freePort();
  const server = launch([program, ...protocol.args(port, directory)]);
  await waitForPort(server, port);
  const connection = await handshake(connect({ port, host: '127.0.0.1', noDelay: true }), protocol);
  const close = () => {
    connection.destroy();
    return stop(server);
  };
  return { append: appender(connection, protocol), close };
}

/** Sends all appends of one event-loop iteration in one write. */
function appender(connection: Socket, protocol: StreamProtocol): Append {
  const waiting: (() => void)[] = [];
  let completed = 0;
  let batched = 0;
  let rest = '';
  connection.on('data', (chunk) => {
    const text = rest + chunk.toString('latin1');
    const end = text.lastIndexOf('}\r\n') + 1 || text.lastIndexOf('\n') + 1;
    rest = text.slice(end);
    for (let left = protocol.acknowledged(text.slice(0, end)); left > 0; left--) waiting[completed++]?.();
  });
  return (done) => {
    waiting.push(done);
    if (batched++ > 0) return;
    setImmediate(() => {
      connection.write(batched === 1 ? protocol.append : Buffer.concat(Array(batched).fill(protocol.append)));
      batched = 0;
    });
  };
}

function handshake(connection: Socket, protocol: StreamProtocol): Promise<Socket> {
  connection.write(protocol.hello);
  return new Promise((resolve) => {
    let output = '';
    const listen = (chunk: Buffer) => {
      output += chunk.toString('latin1');
      if (!protocol.isReady(output)) return;
      connection.off('data', listen);
      resolve(connection);
    };
    connection.on('data', listen);
  });
}
