import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { get } from 'node:https';
import { connect } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { expect, it } from '@jest/globals';
import { Health } from '../src/health.js';
import { startHttpServer } from '../src/http-server.js';
import { loadHttpTls } from '../src/http-tls.js';
import { createMetrics } from '../src/metrics.js';
import { newAuthority } from './test-ca.js';

async function start() {
  const authority = await newAuthority('the office');
  const files = await authority.issue('first');
  const server = await startHttpServer(
    { bind: { host: '127.0.0.1', port: 0 }, tls: await loadHttpTls(files) },
    { health: new Health({ checks: [] }), metrics: createMetrics(), status: () => ({ node: 1 }) },
  );
  const { port } = server.address;
  const ca = await readFile(files.ca);
  /** Returns the /status response over TLS, and the name in the server's certificate. */
  const askEncrypted = async () => {
    const request = get({ host: '127.0.0.1', port, path: '/status', ca, agent: false });
    const [response] = await once(request, 'response');
    const owner = (response.socket as TLSSocket).getPeerCertificate().subject.CN;
    const chunks: Buffer[] = [];
    for await (const chunk of response) chunks.push(chunk);
    return [JSON.parse(Buffer.concat(chunks).toString()), owner];
  };
  return { authority, server, port, askEncrypted };
}

it('one port serves HTTP and HTTPS, and presents a renewed certificate', async () => {
  const { authority, server, port, askEncrypted } = await start();
  await using _ = server;
  expect(await askEncrypted()).toEqual([{ node: 1 }, 'first']);
  expect(await (await fetch(`http://127.0.0.1:${port}/status`)).json()).toEqual({ node: 1 });
  const renewed = await loadHttpTls(await authority.issue('second'));
  if (renewed) server.useCertificate(renewed);
  expect(await askEncrypted()).toEqual([{ node: 1 }, 'second']);
});

it('closes a connection that sends nothing, or neither protocol', async () => {
  const { server, port, askEncrypted } = await start();
  await using _ = server;
  for (const bytes of ['', '\x16\x03\x01\0\x04none', '\0\0']) {
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => {}); // either a reset or a normal close
    socket.end(bytes, 'latin1');
    socket.resume();
    await once(socket, 'close');
  }
  expect(await askEncrypted()).toEqual([{ node: 1 }, 'first']);
});
