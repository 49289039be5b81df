import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:tls';
import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { createBroker } from '../../src/index.js';
import { selectionWarnings } from '../../src/network/transport/certificate-selection.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const issued = {
  ec: await authority.issue({ commonName: 'ec', hosts: ['broker.example'] }),
  rsa: await authority.issue({ commonName: 'rsa', hosts: ['broker.example'], keyType: 'rsa' }),
  copy: await authority.issue({ commonName: 'copy', hosts: ['broker.example'] }),
  other: await authority.issue({ commonName: 'other', hosts: ['other.example'] }),
};

it.each(['tls', 'wss'] as const)(
  'a client receives the key type that it supports, with or without SNI: %s',
  async (kind) => {
    const certificates = [await toFiles(issued.ec), await toFiles(issued.rsa)];
    await using broker = await createBroker({
      logger: nullLogger,
      listeners: [{ kind, port: 0, tls: { certificates } }],
    });
    const port = broker.addresses[0]?.port ?? 0;
    const received: unknown[] = [];
    for (const servername of ['broker.example', ''])
      for (const ciphers of ['aECDSA', 'aRSA']) {
        const socket = connect({
          host: '127.0.0.1',
          port,
          servername,
          ciphers,
          maxVersion: 'TLSv1.2',
          rejectUnauthorized: false,
        });
        await once(socket, 'secureConnect');
        received.push(socket.getPeerCertificate().subject.CN);
        socket.destroy();
      }
    expect(received).toEqual(['ec', 'rsa', 'ec', 'rsa']);
  },
);

it.each<[(keyof typeof issued)[], string, RegExp]>([
  [['ec', 'rsa'], '20.20.2', /^$/],
  [['ec', 'other'], '20.20.2', /^$/],
  [['ec', 'copy'], '24.16.0', /^copy is never served/],
  [['other', 'ec', 'rsa'], '24.16.0', /^rsa is never served/],
  [['rsa', 'other'], '22.22.0', /^clients that request a name of other may receive rsa/],
  [['rsa', 'other'], '24.16.0', /^$/],
])('the certificates %j on Node %s have the warning %s', (files, version, warning) => {
  const all = files.map((file) => ({ file, certificate: new X509Certificate(issued[file].cert) }));
  expect(selectionWarnings(all, version).join('\n')).toMatch(warning);
});
