// Measures stored messages that are published over HTTP with a token. The baseline is the same load over MQTT.

import { execFileSync } from 'node:child_process';
import { at } from '@robustmq/stdx/at';
import { Broker, LAUNCHER, robustmq } from '../brokers.js';
import { cpuMicroseconds, freePort, pinToClientCore } from '../processes.js';
import { concurrently, connectPacket, createSession, openClient, publishPacket } from '../raw-clients.js';
import { EARLIER, OURS, Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';

const ROWS = {
  'http 1': { title: 'HTTP, one connection, µs' },
  'http 50': { title: 'HTTP, 50 connections, µs' },
  'mqtt 1': { title: 'MQTT, one connection, µs' },
  'mqtt 50': { title: 'MQTT, 50 connections, µs' },
} as const;
/** The cost of a request settles only after about 15,000 of them. */
const LOADS = [
  { connections: 50, warmup: 20_000, messages: 8000 },
  { connections: 1, warmup: 0, messages: 300 },
] as const;
const TOPIC = 'commands/device';
const PAYLOAD = 'x'.repeat(64);
/** An earlier build may allow a token only 50 publishes a second, so it gets several. */
const EARLIER_TOKENS = 45;

export async function run({ quick, rounds, earlier }: BenchContext): Promise<Report> {
  pinToClientCore();
  const samples = new Samples(ROWS, rounds);
  const builds = [
    { name: OURS, launcher: LAUNCHER, tokens: 1 },
    ...(earlier ? [{ name: EARLIER, launcher: earlier, tokens: EARLIER_TOKENS }] : []),
  ];
  const scaled = (count: number) => (quick ? Math.ceil(count / 50) : count);
  for (const [{ name, launcher, tokens }, round] of interleave(builds, rounds))
    await attempt(`${name}, HTTP publish`, async () => {
      const port = await freePort();
      const broker = await Broker.start(robustmq([`http.bind=127.0.0.1:${port}`], launcher));
      await createSession(broker.port, 'device', TOPIC);
      const command = ['tokens', 'add', 'bench', '--role', 'admin', '--json', '--data-path', broker.directory];
      const admin: string = JSON.parse(execFileSync(launcher, command, { encoding: 'utf8', stdio: 'pipe' })).token;
      const secrets: string[] = [];
      for (let n = 0; n < tokens; n++) secrets.push(await addToken(port, admin, `backend${n}`));
      const senders = {
        http: (count: number, connections: number) => publishOverHttp(port, secrets, count, connections),
        mqtt: (count: number, connections: number) => publishOverMqtt(broker.port, count, connections),
      };
      for (const protocol of ['http', 'mqtt'] as const)
        for (const { connections, warmup, messages } of LOADS) {
          await senders[protocol](scaled(warmup), connections);
          const us = await cpuMicroseconds([broker.process], () => senders[protocol](scaled(messages), connections));
          samples.recorder(name, round)(`${protocol} ${connections}`, us / scaled(messages));
        }
      await broker.remove();
    });
  const about =
    "The server's CPU time per QoS 1 message of 64 bytes for an offline session. Each connection waits for its response.";
  return { markdown: `### Publishing over HTTP\n\n${about}\n\n${samples.byRow()}`, comparison: samples.comparison() };
}

/** Returns the secret of a new token with the role operate. */
async function addToken(port: number, admin: string, name: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/api/v2/api-tokens`, {
    method: 'POST',
    headers: { authorization: `Bearer ${admin}`, 'content-type': 'application/json' },
    body: JSON.stringify({ name, role: 'operate' }),
  });
  if (!response.ok) throw new Error(await response.text());
  return ((await response.json()) as { token: string }).token;
}

/** The requests are written by hand, because an HTTP client would use as much CPU time as the server. */
function publishOverHttp(port: number, tokens: readonly string[], count: number, connections: number): Promise<void> {
  const body = JSON.stringify({ topic: TOPIC, payload: PAYLOAD });
  const head = `POST /api/v2/publish HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  const requests = tokens.map((token) => Buffer.from(`${head}\r\nauthorization: Bearer ${token}\r\n\r\n${body}`));
  let left = count;
  return concurrently(connections, connections, async () => {
    const client = await openClient(port, []);
    while (left-- > 0) {
      client.socket.write(at(requests, left % requests.length));
      let response = '';
      while (!response.endsWith('}\n')) response += await client.read();
      if (!response.includes('"queued":1,')) throw new Error(`the message was not queued: ${response.slice(-200)}`);
    }
    client.socket.destroy();
  });
}

function publishOverMqtt(port: number, count: number, connections: number): Promise<void> {
  const packet = publishPacket(TOPIC, 1, Buffer.from(PAYLOAD));
  let left = count;
  return concurrently(connections, connections, async (index) => {
    const client = await openClient(port, [connectPacket(`backend${index}`, 'clean')]);
    while (left-- > 0) await client.request(packet);
    await client.disconnect();
  });
}
