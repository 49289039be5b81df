import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { afterAll, expect, it } from '@jest/globals';
import { dial } from '../src/mqtt/dial-socket.js';

const directory = mkdtempSync(join(tmpdir(), 'robustmq-server-name-'));
afterAll(() => rmSync(directory, { recursive: true }));

it.each([
  ['SERIAL0001', '/CN=SERIAL0001'],
  ['127.0.0.1', '/CN=127.0.0.1'],
  ['broker.example', '/CN=other -addext subjectAltName=DNS:broker.example'],
])('verifies a certificate against the server name %s', async (serverName, subject) => {
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj ${subject}`;
  execFileSync('openssl', request.split(' '), { cwd: directory, stdio: 'ignore' });
  const ca = join(directory, 'cert');
  const server = createServer({ cert: readFileSync(ca), key: readFileSync(join(directory, 'key')) });
  server.on('secureConnection', (socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `mqtts://127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    await expect(dial(url, { ca })).rejects.toThrow(`set server_name = "${serverName}"`);
    await expect(dial(url, { ca, serverName: 'other' })).rejects.toThrow('does not match');
    await expect(dial(url, { serverName })).rejects.toThrow('set ca');
    (await dial(url, { ca, serverName })).destroy();
  } finally {
    server.close();
  }
});
