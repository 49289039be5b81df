// The publisher and the workers of a work queue, for MQTT and for JetStream. Both write once per event-loop iteration.

import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { poll } from './processes.js';

export interface QueueClients {
  /** Returns a function that publishes one job. */
  publisher(port: number, onStored: () => void): Promise<() => void>;
  /** Starts a worker that acknowledges each job at once. */
  worker(port: number, onJob: () => void): Promise<void>;
}

const JOB = 'x'.repeat(100);
/** The default `max_inflight` of a declared queue. */
const PREFETCH = 16;

let inboxes = 0;

async function openMqtt(port: number) {
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 });
  const socket = (client.stream as Socket).setNoDelay(true); // an mqtt:// URL uses TCP
  return client.on('error', () => {}).on('packetsend', () => corkUntilImmediate(socket));
}

function corkUntilImmediate(socket: Socket): void {
  if (socket.writableCorked > 0) return;
  socket.cork();
  setImmediate(() => socket.uncork());
}

export const mqttClients: QueueClients = {
  publisher: async (port, onStored) => {
    const client = await openMqtt(port);
    return () => client.publish('jobs/1', JOB, { qos: 1 }, (error) => error || onStored());
  },
  worker: async (port, onJob) => {
    await (await openMqtt(port)).on('message', onJob).subscribeAsync('$share/workers/jobs/#', { qos: 1 });
  },
};

/** A NATS connection that receives the replies to its requests. No payload may contain a line break. */
function openNats(port: number, onMessage: (payload: string, replyTo: string | undefined) => void) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
  const inbox = `inbox.${++inboxes}`;
  const write = (text: string): void => {
    corkUntilImmediate(socket);
    socket.write(text);
  };
  let rest = '';
  let header: string[] | undefined;
  socket.setEncoding('latin1').on('data', (chunk) => {
    const lines = (rest + chunk).split('\r\n');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      if (header !== undefined) onMessage(line, header.length === 5 ? header[3] : undefined);
      else if (line === 'PING') write('PONG\r\n');
      header = line.startsWith('MSG ') ? line.split(' ') : undefined;
    }
  });
  write(`CONNECT {"verbose":false}\r\nSUB ${inbox} 1\r\n`);
  return {
    request: (subject: string, payload: string) => write(`PUB ${subject} ${inbox} ${payload.length}\r\n${payload}\r\n`),
    acknowledge: (replyTo: string) => write(`PUB ${replyTo} 4\r\n+ACK\r\n`),
  };
}

/** Creates a stream with work-queue retention and its pull consumer. */
export async function createJetStreamQueue(port: number, replicas: number): Promise<void> {
  const requests = {
    'STREAM.CREATE.jobs': {
      name: 'jobs',
      subjects: ['jobs.>'],
      storage: 'file',
      retention: 'workqueue',
      num_replicas: replicas,
    },
    'CONSUMER.CREATE.jobs.workers': {
      stream_name: 'jobs',
      config: { durable_name: 'workers', ack_policy: 'explicit' },
    },
  };
  for (const [subject, body] of Object.entries(requests))
    await poll(subject, async () => {
      const reply = new Promise<string>((resolve) =>
        openNats(port, resolve).request(`$JS.API.${subject}`, JSON.stringify(body)),
      );
      return (await Promise.race([reply, sleep(2000, '')])).includes('"created"');
    });
}

export const jetStreamClients: QueueClients = {
  publisher: async (port, onStored) => {
    const { request } = openNats(port, (reply) => reply.includes('"error"') || onStored());
    return () => request('jobs.1', JOB);
  },
  worker: async (port, onJob) => {
    let received = 0;
    const pull = (batch: number): void => request('$JS.API.CONSUMER.MSG.NEXT.jobs.workers', `{"batch":${batch}}`);
    const { request, acknowledge } = openNats(port, (_, replyTo) => {
      if (replyTo === undefined) return;
      acknowledge(replyTo);
      if (++received % (PREFETCH / 2) === 0) pull(PREFETCH / 2);
      onJob();
    });
    pull(PREFETCH);
  },
};
