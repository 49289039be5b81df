// Devices that connect to a TLS listener of Mosquitto also connect after the import.

import { execFile, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { brokerOptions } from '@robustmq/roles/testing';
import { APP, ImportFixture, selfSignedCertificate } from './import-fixture.js';

const [KEY, OTHER] = ['00ab'.repeat(8), 'cd'.repeat(16)];
const PSK = 'psk_hint devices\npsk_file DIR/psk\nuse_identity_as_username true';
const CERTIFICATE = 'certfile DIR/cert.pem\nkeyfile DIR/key.pem';
const pem = selfSignedCertificate('server', 'rsa:2048');
const hasClient = spawnSync('mosquitto_pub', ['--help']).error === undefined;
if (!hasClient) process.stderr.write('skipped: mosquitto_pub is not installed (apt-get install mosquitto-clients)\n');

async function serve(options: string, psk = `pump:${KEY}\n`) {
  using fixture = new ImportFixture({ ...pem, psk, 'mosquitto.conf': `listener 8883 127.0.0.1\n${options}\n` });
  const loaded = await fixture.import();
  const { auth = {}, listeners = [] } = brokerOptions({ app: APP, config: loaded.config, loaded });
  const server = await TestBroker.start({ auth, listeners: listeners.map((one) => ({ ...one, port: 0 })) });
  return Object.assign(server, { port: server.broker.addresses[0]?.port ?? 0, report: fixture.output });
}

(hasClient ? it : it.skip).each([
  ['the same line twice', `pump:${KEY}\npump:${KEY.toUpperCase()}\n`, /^(?!.*copy)/s],
  ['two keys for an identity', `pump:${KEY}\npump:${OTHER}\n`, /corrected copy.*psk:2: an earlier line/s],
  ['lines without a key', `hall 3\nvalve:\n:${OTHER}\npump:${KEY}\n`, /psk:1,2,3: not IDENTITY:KEY/],
  ['a third field', `pump:${KEY}:${OTHER}\n`, /psk:1: the text after the second colon/],
])('a psk_file with %s admits the key that Mosquitto uses', async (_, psk, finding) => {
  await using server = await serve(PSK, psk);
  const args = `-h 127.0.0.1 -p ${server.port} -t a -n -q 1 --psk-identity pump --psk`.split(' ');
  await promisify(execFile)('mosquitto_pub', [...args, KEY]);
  await expect(promisify(execFile)('mosquitto_pub', [...args, OTHER])).rejects.toThrow();
  expect(server.report).toMatch(finding);
  expect(server.report).not.toContain(OTHER);
});

it('a key that is not hexadecimal stops the import, as it stops Mosquitto', async () => {
  await expect(serve(PSK, 'pump:secret\n')).rejects.toThrow(/psk:1: the key is not hexadecimal/);
});

// The client is Node, because some builds of OpenSSL have no DHE suites.
it.each([
  ['DHE-PSK-AES128-GCM-SHA256', `${PSK}\nciphers DHE-PSK-AES128-GCM-SHA256`],
  ['DHE-PSK-AES256-GCM-SHA384', PSK],
  ['DHE-RSA-AES128-GCM-SHA256', `${CERTIFICATE}\nciphers DHE-RSA-AES128-GCM-SHA256`],
  ['DHE-RSA-AES256-GCM-SHA384', `${CERTIFICATE}\ndhparamfile DIR/dh.pem`],
])('a device that has only %s connects', async (suite, options) => {
  await using server = await serve(options);
  const socket = connect({
    host: '127.0.0.1',
    port: server.port,
    ciphers: `${suite}:@SECLEVEL=2`,
    maxVersion: 'TLSv1.2',
    rejectUnauthorized: false,
    pskCallback: () => ({ identity: 'pump', psk: Buffer.from(KEY, 'hex') }),
  });
  await once(socket, 'secureConnect');
  expect(socket.getCipher().name).toBe(suite);
  socket.destroy();
});
