// A renewed certificate from another issuer comes without a chain. Only clients can tell whether it needs one.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect, type SecureVersion } from 'node:tls';
import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { createRunningBroker } from '../../src/create-broker.js';
import { ClientVerdicts } from '../../src/network/transport/lone-certificates.js';
import { toFiles } from '../support/test-certificates.js';
import { authority, bundle, certificate, type Issued } from '../support/test-hierarchy.js';

const CONNECT = Buffer.from('100c00044d5154540402003c0000', 'hex');
const IN_FRAME = Buffer.concat([Buffer.of(0x82, 0x80 | CONNECT.length, 0, 0, 0, 0), CONNECT]);
const UPGRADE = `GET /mqtt HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-protocol: mqtt\r\nsec-websocket-key: ${'A'.repeat(22)}==\r\n\r\n`;

const root = await authority('root');
const first = await authority('first', { by: root });
const second = await authority('second', { by: root });
const old = await certificate('old', { by: first });
const renewed = await certificate('renewed', { by: second });
const renewedAgain = await certificate('renewed again', { by: second });

it.each<['tls' | 'wss', SecureVersion]>([
  ['tls', 'TLSv1.3'],
  ['tls', 'TLSv1.2'],
  ['wss', 'TLSv1.3'],
])('is a problem over %s with %s, unless clients connect and none rejects it', async (kind, maxVersion) => {
  const paths = await toFiles({ cert: bundle([old, first]), key: old.key });
  await using broker = await createRunningBroker({
    logger: nullLogger,
    listeners: [{ kind, host: '127.0.0.1', port: 0, tls: { certificates: [paths] } }],
  });
  const problem = () => broker.files[0]?.problem;
  const renew = async (leaf: Issued, ...issuers: Issued[]) => {
    await writeFile(paths.cert, bundle([leaf, ...issuers]));
    await writeFile(paths.key, leaf.key);
    await broker.reconfigure({ rules: [], limits: {} });
  };
  const open = (...trusted: Issued[]) =>
    connect({
      host: '127.0.0.1',
      port: broker.addresses[0]?.port ?? 0,
      ca: bundle(trusted),
      maxVersion,
      checkServerIdentity: () => undefined,
    })
      .on('error', () => {})
      .resume();

  await renew(renewed);
  expect([broker.files[0]?.failure, problem()]).toEqual([
    undefined,
    expect.stringMatching(/without its chain, and no MQTT client/),
  ]);
  const probe = open(root, second);
  await once(probe, 'secureConnect');
  await once(probe.end(), 'close');
  expect(problem()).toMatch(/no MQTT client/);

  const client = open(root, second);
  for (const request of kind === 'tls' ? [CONNECT] : [UPGRADE, IN_FRAME]) {
    client.write(request);
    await once(client, 'data');
  }
  client.destroy();
  expect(problem()).toBeUndefined();
  if (maxVersion === 'TLSv1.3') {
    open(root);
    await until(() => /clients reject it/.test(problem() ?? ''));
  }

  await renew(renewedAgain);
  expect(problem()).toMatch(/no MQTT client/);
  await renew(renewedAgain, second);
  expect(problem()).toBeUndefined();
});

it('forgets a rejection after ten minutes', () => {
  const verdicts = new ClientVerdicts();
  for (const verdict of ['rejected', 'connected'] as const) verdicts.record({ served: 'a', verdict, atMs: 0 });
  const problems = [599_999, 600_000].map((nowMs) =>
    verdicts.problemOf({ index: 0, file: '', fingerprint: 'a' }, nowMs),
  );
  expect(problems).toEqual([expect.stringMatching(/clients reject it/), undefined]);
});
