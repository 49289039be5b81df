// The client over real sockets.

import { randomBytes } from 'node:crypto';
import { expect, it } from '@jest/globals';
import { connect } from '../../src/client/index.js';
import { createBroker } from '../../src/index.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const server = await authority.issue({ commonName: 'server', hosts: ['localhost'] });
const worker = await authority.issue({ commonName: 'worker' });
const { ca, cert, key } = await toFiles({ ca: authority.cert, cert: server.cert, key: server.key });

async function start(kind: 'tls' | 'wss') {
  const tls = { certificates: [{ cert, key }], ca, clientCertificate: 'required' } as const;
  const broker = await createBroker({ logger: {}, listeners: [{ kind, host: '127.0.0.1', port: 0, tls }] });
  await broker.queues.add('billing', { filter: 'orders/#' });
  return { broker, port: broker.addresses[0]?.port, [Symbol.asyncDispose]: () => broker.close() };
}

it.each([
  ['tls', 'mqtts'],
  ['wss', 'wss'],
] as const)('runs a large job over %s, and acknowledges it while it closes', async (kind, scheme) => {
  await using running = await start(kind);
  const url = `${scheme}://localhost:${running.port}${kind === 'wss' ? '/mqtt' : ''}`;
  const client = await connect({ url, tls: async () => ({ ...worker, ca: authority.cert }) });
  const sent = randomBytes(3_000_000);
  await client.publish({ topicName: 'orders/1', payload: sent, qos: 1 });
  const received = await new Promise<Buffer>((resolve) =>
    client.work('billing', 'orders/#', (job) => resolve(job.payload)),
  );
  await client.close();
  expect(received.equals(sent)).toBe(true);
  expect(await running.broker.queues.get('billing')).toMatchObject({ jobs: { waiting: 0, running: 0, retrying: 0 } });
});

it.each([
  ['mqtts', 'set tls.ca'],
  ['mqtt', 'whether it requires TLS'],
])('names the remedy for %s:// without the options of TLS', async (scheme, remedy) => {
  await using running = await start('tls');
  await expect(connect({ url: `${scheme}://localhost:${running.port}` })).rejects.toMatchObject({
    code: 'CONNECTION_CLOSED',
    message: expect.stringContaining(remedy),
  });
});
