// Measures stored messages that are published over HTTP with a token. The baseline is the same load over MQTT.

import { execFileSync } from 'node:child_process';
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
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
const LOADS = [
  { connections: 50, warmup: 8000, messages: 4000 },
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
      const api = new Api(port);
      const command = ['tokens', 'add', 'bench', '--role', 'admin', '--json', '--data-path', broker.directory];
      const admin: string = JSON.parse(execFileSync(launcher, command, { encoding: 'utf8' })).token;
      const secrets: string[] = [];
      for (let n = 0; n < tokens; n++)
        secrets.push(String((await api.post('/api-tokens', admin, { name: `backend${n}`, role: 'operate' })).token));
      const senders = {
        http: (count: number, connections: number) => publishOverHttp(api, secrets, count, connections),
        mqtt: (count: number, connections: number) => publishOverMqtt(broker.port, count, connections),
      };
      for (const protocol of ['http', 'mqtt'] as const)
        for (const { connections, warmup, messages } of LOADS) {
          await senders[protocol](scaled(warmup), connections);
          const us = await cpuMicroseconds([broker.process], () => senders[protocol](scaled(messages), connections));
          samples.recorder(name, round)(`${protocol} ${connections}`, us / scaled(messages));
        }
      api.agent.destroy();
      await broker.remove();
    });
  const about =
    "The server's CPU time per QoS 1 message of 64 bytes for an offline session. Each connection waits for its response.";
  return { markdown: `### Publishing over HTTP\n\n${about}\n\n${samples.byRow()}`, comparison: samples.comparison() };
}

class Api {
  readonly agent = new Agent({ keepAlive: true });
  readonly #port: number;

  constructor(port: number) {
    this.#port = port;
  }

  post(path: string, token: string | undefined, body: object): Promise<{ token?: string; queued?: number }> {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const options = { host: '127.0.0.1', port: this.#port, path: `/api/v2${path}`, method: 'POST', headers };
    return new Promise((resolve, reject) => {
      const sent = request({ ...options, agent: this.agent }, (response) => {
        const isAccepted = (response.statusCode ?? 0) < 300;
        const settle = (answer: unknown) =>
          isAccepted ? resolve(answer as object) : reject(new Error(JSON.stringify(answer)));
        json(response).then(settle, reject);
      });
      sent.on('error', reject).end(JSON.stringify(body));
    });
  }
}

const publishOverHttp = (api: Api, tokens: readonly string[], count: number, connections: number): Promise<void> =>
  concurrently(count, connections, async (index) => {
    const { queued } = await api.post('/publish', tokens[index % tokens.length], { topic: TOPIC, payload: PAYLOAD });
    if (queued !== 1) throw new Error('the message was not queued');
  });

function publishOverMqtt(port: number, count: number, connections: number): Promise<void> {
  const packet = publishPacket(TOPIC, 1, Buffer.from(PAYLOAD));
  let left = count;
  return concurrently(connections, connections, async (index) => {
    const client = await openClient(port, [connectPacket(`backend${index}`, 'clean')]);
    while (left-- > 0) await client.request(packet);
    await client.disconnect();
  });
}
