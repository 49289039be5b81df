import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { ManualClock } from '@robustmq/stdx/clock';
import { findOwnAddress, localHostTowards } from './own-address.js';

/** `routes` has the local address towards each metadata node. The first one leads. */
async function addressWith(routes: Record<string, string>): Promise<string> {
  const hosts = Object.keys(routes);
  const members = hosts.map((host, id) => {
    const progress = { endpoint: `${host}:1228`, lag: 0, leader: 0 };
    return { id, address: progress.endpoint, role: 'voter' as const, progress, error: undefined };
  });
  const { address } = await findOwnAddress(loadConfig({ set: [`join=${hosts}`, 'grpc.bind=0.0.0.0:1238'] }), {
    membership: { clusterId: '1', leader: 0, term: 1, members },
    entry: undefined,
    localHostTowards: async ({ host }) => `${routes[host]}`,
  });
  return address;
}

it('a node beside the leader advertises a loopback address only if the list has no other', async () => {
  expect(await addressWith({ node1: '127.0.0.1', node2: '10.0.0.1' })).toBe('10.0.0.1:1238');
  expect(await addressWith({ node1: '127.0.0.1' })).toBe('node1:1238');
  expect(await addressWith({ localhost: '127.0.0.1' })).toBe('127.0.0.1:1238');
});

it('names grpc.bind if the metadata is reachable only over IPv6', async () => {
  const found = localHostTowards({ host: '::1', port: 1 }, { host: '0.0.0.0', port: 1228 }, new ManualClock());
  await expect(found).rejects.toThrow('set grpc.bind to [::]:1228');
});
