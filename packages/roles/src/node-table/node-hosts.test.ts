import { expect, it } from '@jest/globals';
import { hostsOf, withHosts } from './node-hosts.js';
import type { NodeRow } from './node-rows.js';

it('prefers a name to a detected address, and adds the port on a shared host', () => {
  const rows = [
    { id: 1, address: '127.0.0.1:1228' },
    { id: 2, address: '10.0.0.2:1228', joined: { machine: 'web-2' } },
    { id: 3, address: '[::1]:7001', joined: {} },
    { id: 4, address: '[::1]:7002', joined: {} },
    { id: 5, address: '10.0.0.5:1228' },
    { id: 7 },
    { id: 8, address: 'stopped:1228' },
  ] as NodeRow[];
  const hosts = hostsOf(rows, new Map([[6, { host: 'stopped', port: 1228 }]]));
  expect(hosts).toEqual({ 2: 'web-2', 3: '[::1]:7001', 4: '[::1]:7002', 5: '10.0.0.5', 6: 'stopped', 8: 'stopped' });
});

it.each([
  [
    'Node 1 is down; run `nodes delete 1` if node 1 is lost',
    'Node 1 (a) is down; run `nodes delete 1` if node 1 is lost',
  ],
  ['nodes 1, 3 and 2 are offline; 2 of 3 voters', 'nodes 1 (a), 3 and 2 (b) are offline; 2 of 3 voters'],
  ['on node 2, 1 segment. Start node 1.', 'on node 2 (b), 1 segment. Start node 1 (a).'],
  ['node 12, inode 1, `node 1`, node 1.5, node 2 (b:1228)', 'node 12, inode 1, `node 1`, node 1.5, node 2 (b:1228)'],
])('%s', (message, shown) => {
  expect(withHosts(message, { 1: 'a', 2: 'b' })).toBe(shown);
});
