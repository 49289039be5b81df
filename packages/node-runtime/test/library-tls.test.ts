// The `tls` option of the metadata library, with certificate files and with derived certificates.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { startMeta } from '@robustmq/meta-raft';
import { connectMeta, followPrefix, tlsCredentials } from '@robustmq/meta-raft/client';
import { SAMPLE_SECRET } from '@robustmq/stdx/derived-certificates';
import { freeAddress } from '../../meta-raft/test/free-address.js';
import { newAuthority } from './test-ca.js';

const secret = 'the secret of the test cluster';
let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'robustmq-library-tls-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

it('with files, a node serves only clients with a certificate of its CA', async () => {
  const [bind, authority] = [await freeAddress(), await newAuthority('own')];
  const tls = await authority.issue('client');
  const node = await startMeta({ directory, peers: { 1: bind }, nodeId: 1, tls: await authority.issue('node') });
  await using client = connectMeta({ endpoints: [bind], tls });
  await client.put('a', '1');
  const foreign = { ...(await (await newAuthority('other')).issue('client')), ca: tls.ca };
  for (const options of [{}, { tls: foreign }, { credentials: tlsCredentials({ ca: await readFile(tls.ca) }) }]) {
    await using refused = connectMeta({ endpoints: [bind], requestTimeoutMs: 500, ...options });
    await expect(refused.put('a', '2')).rejects.toThrow();
  }
  expect(String((await client.get('a'))?.value)).toBe('1');
  await node.close();
}, 60_000);

it('with derived certificates, a client follows a prefix across a restart, and needs the cluster name', async () => {
  const bind = await freeAddress();
  const shared = { secret, clusterName: 'shop', tls: 'from-secret' } as const;
  const first = await startMeta({ directory, bind, ...shared });
  await using client = connectMeta({ endpoints: [bind], ...shared });
  const updates = followPrefix(client, 'p/');
  await updates.next();
  await client.put('p/a', '1');
  await updates.next();
  await using refused = connectMeta({ endpoints: [bind], requestTimeoutMs: 1_000, ...shared, clusterName: 'other' });
  await expect(refused.get('p/a')).rejects.toThrow();
  await first.close();
  const second = await startMeta({ directory, bind, ...shared });
  await second.client.delete('p/a');
  expect((await updates.next()).value.events).toMatchObject([{ type: 'delete', key: 'p/a' }]);
  await second.close();
}, 60_000);

it.each<[object, RegExp]>([
  [{ tls: true }, /'from-secret' or the paths/],
  [{ tls: 'from-secret' }, /at least 16 characters/],
  [{ tls: 'from-secret', secret: SAMPLE_SECRET }, /sample/],
  [{ tls: 'from-secret', secret, credentials: tlsCredentials({}) }, /both set/],
  [{ tls: { ca: 'a', cert: 'b', key: '-----BEGIN PRIVATE KEY-----' } }, /^tls.key must be the path of a PEM file$/],
  [{ tls: { ca: 'missing', cert: 'missing', key: 'missing' } }, /tls.cert: ENOENT/],
])('a node and a client refuse unusable option %#', async (options, message) => {
  await expect(startMeta({ directory, ...options })).rejects.toThrow(message);
  const endpoints = [await freeAddress()];
  expect(() => connectMeta({ endpoints, ...options })).toThrow(message);
});

it('a node refuses tls for a server that it does not open', async () => {
  const started = startMeta({ directory, secret, tls: 'from-secret' }, { rpc: { mount: () => () => {} } });
  await expect(started).rejects.toThrow('your own rpc server');
});
