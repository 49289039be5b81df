import { expect, it } from '@jest/globals';
import { checkEndpoint } from '../src/client/call-member.js';
import { connectMeta, fetchMembership, fetchSnapshot, type MemberStatus, tlsCredentials } from '../src/client/index.js';
import { planRepair, repairMetadata, restoreSnapshot, startMeta } from '../src/index.js';
import { createMemoryMeta } from '../src/memory/memory-meta.js';

const node = { directory: '/dev/null/meta', nodeId: 1 };

it.each<[string, () => unknown]>([
  ['dataDirectory: use directory', () => startMeta(Object({ dataDirectory: node.directory }))],
  ['failed: use the option onError', () => startMeta(node, Object({ failed() {} }))],
  ['tick: ', () => startMeta({ ...node, timing: Object({ tick: 1 }) })],
  ['stamp: use backupSuffix', () => repairMetadata({ ...node, ...Object({ stamp: 'now' }) })],
  ['dryRun', () => planRepair({ ...node, ...Object({ dryRun: true }) })],
  ['group: ', () => restoreSnapshot({ ...node, file: 'file', ...Object({ group: 'a' }) })],
  ['secret', () => connectMeta({ endpoints: ['127.0.0.1:1'] }, Object({ secret: 's' }))],
  ['tls', () => fetchMembership(Object({ endpoints: [], tls: 'from-secret' }))],
  ['tls', () => fetchSnapshot(Object({ address: '', tls: 'from-secret' })).next()],
  ['crt', () => tlsCredentials(Object({ crt: Buffer.from('certificate') }))],
  ['is: use operator', () => createMemoryMeta().transact({ when: [Object({ key: 'a', is: 'equal' })], then: [] })],
])('refuses the option %s', async (text, call) => {
  await expect((async () => await call())()).rejects.toThrow(`has no option ${text}`);
});

it('accepts a key as it was read', async () => {
  const meta = createMemoryMeta();
  await meta.put('a', 'first');
  const { kvs } = await meta.range({ key: 'a' });
  await meta.transact({ when: [], then: kvs.map((read) => ({ put: Object({ ...read, key: 'b' }) })) });
  expect((await meta.range(Object({ ...kvs[0], key: 'b' }))).kvs[0]?.value.toString()).toBe('first');
});

it('accepts a member of fetchMembership() as an endpoint', () => {
  const progress = { endpoint: 'a:1', lag: 0, leader: 1 };
  const member: MemberStatus = { id: 1, address: 'a:1', role: 'voter', progress, error: 'timeout' };
  expect(checkEndpoint(member).address).toBe('a:1');
});
