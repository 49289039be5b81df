// Measures the replay of one device's messages from a stream, beside a filtered consumer of NATS JetStream.

import type { ChildProcess } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Broker, type BrokerKind, robustmq, writeConfig } from '../brokers.js';
import { findPeer, jetStreamConfig, type Peer } from '../peers.js';
import {
  cpuMicroseconds,
  freePort,
  launch,
  pinned,
  pinToClientCore,
  SERVER_CORE,
  stop,
  waitForPort,
} from '../processes.js';
import { connectPacket, publishAll, receiveAfter, subscribePacket } from '../raw-clients.js';
import { EARLIER, OURS, Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';

const DEVICES = 1000;
const PAYLOAD = Buffer.alloc(64, 'x');
const STREAM = ['streams.log.filter=log/#'];
const WARMUPS = 3;
const PASSES = 5;
/** The servers write to their final files after they have acknowledged. */
const SETTLE_MS = 2000;

/** A server with one stream, to which the devices publish in turn. */
interface Stream {
  readonly process: ChildProcess;
  /** `count` is a multiple of DEVICES. */
  append(count: number): Promise<void>;
  replay(device: number, count: number): Promise<unknown>;
  close(): Promise<void>;
}

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  pinToClientCore();
  const sizes = quick ? [1000, 2000] : [30_000, 300_000];
  const rows = sizes.map((size) => [size, { title: `One device of ${size.toLocaleString('en-US')} messages, ms` }]);
  const samples = new Samples<string>(Object.fromEntries(rows), rounds);
  const contenders = [
    { name: OURS, open: () => openOurs(robustmq(STREAM)) },
    ...(earlier
      ? [{ name: EARLIER, open: () => openOurs(robustmq(STREAM, earlier)) }]
      : findPeer('NATS').map((peer) => ({ name: peer.name, open: () => openNats(peer, scratch) }))),
  ];
  for (const [{ name, open }, round] of interleave(contenders, rounds))
    await attempt(`${name}, replay`, async () => {
      const stream = await open();
      for (const [step, size] of sizes.entries()) {
        await stream.append(size - (sizes[step - 1] ?? 0));
        await sleep(quick ? 0 : SETTLE_MS);
        for (let device = 0; device < WARMUPS + PASSES; device++) {
          const us = await cpuMicroseconds([stream.process], () => stream.replay(device, size / DEVICES));
          if (device >= WARMUPS) samples.recorder(name, round)(String(size), us / 1000);
        }
      }
      await stream.close();
    });
  const about = "The server's CPU time to replay the messages of one of 1,000 devices. Each has 64 bytes.";
  return { markdown: `### Narrow replay\n\n${about}\n\n${samples.byRow()}`, comparison: samples.comparison() };
}

async function openOurs(kind: BrokerKind): Promise<Stream> {
  const broker = await Broker.start(kind);
  const { port } = broker;
  return {
    process: broker.process,
    append: (count) => publishAll(port, { count, topic: (n) => `log/${n % DEVICES}/x`, payload: () => PAYLOAD }),
    replay: (device, count) =>
      receiveAfter(
        port,
        [connectPacket('reader', 'clean'), subscribePacket(`$replay/earliest/log/${device}/#`)],
        count,
      ),
    close: () => broker.remove(),
  };
}

async function openNats(peer: Peer, scratch: string): Promise<Stream> {
  const port = await freePort();
  const directory = mkdtempSync(join(scratch, 'nats-'));
  const config = [`listen: 127.0.0.1:${port}`, jetStreamConfig({ ...peer, sync: 'default' }, directory)];
  const server = launch(pinned(SERVER_CORE, [peer.program, '-c', writeConfig(directory, config)]));
  await waitForPort(server, port);
  const publish = (subject: string, body: string) => `PUB ${subject} in ${body.length}\r\n${body}\r\n`;
  const create = (what: string, body: object) => publish(`$JS.API.${what}.CREATE.log`, JSON.stringify(body));
  await askNats(port, create('STREAM', { name: 'log', subjects: ['log.>'], storage: 'file' }), 1);
  const turn = Array.from({ length: DEVICES }, (_, device) => publish(`log.${device}.x`, String(PAYLOAD))).join('');
  return {
    process: server,
    append: async (count) => {
      for (let sent = 0; sent < count; sent += DEVICES) await askNats(port, turn, DEVICES);
    },
    replay: (device, count) => {
      const out = `out${device}-${count}`;
      const config = { deliver_subject: out, ack_policy: 'none', filter_subject: `log.${device}.>` };
      return askNats(port, `SUB ${out} 2\r\n${create('CONSUMER', { stream_name: 'log', config })}`, count + 1);
    },
    close: () => stop(server),
  };
}

/** Sends commands on a new connection, and waits for this many messages. Replies go to the subject `in`. */
async function askNats(port: number, commands: string, messages: number): Promise<void> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
  socket.write(`CONNECT {"verbose":false}\r\nSUB in 1\r\n${commands}`);
  let output = '';
  for await (const chunk of socket) {
    output += chunk;
    if (/"error"|-ERR/.test(output)) throw new Error(`NATS rejected a request: ${output.slice(-200)}`);
    if (output.split('\nMSG ').length > messages) return;
  }
  throw new Error('NATS closed the connection');
}
