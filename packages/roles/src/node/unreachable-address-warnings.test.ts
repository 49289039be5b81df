import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { AddressConflicts } from './unreachable-address-warnings.js';

const at = (nodeId: number, grpc: string) => ({ nodeId, addresses: { grpc } });

it.each([
  [
    'two machines with grpc.bind as it is by default',
    [],
    [at(1, '127.0.0.1:1228'), at(2, '127.0.0.1:1228')],
    /node 2 and this one are both registered at 127.0.0.1:1228/,
  ],
  [
    'another machine that others reach',
    [],
    [at(1, '127.0.0.1:1228'), at(2, '10.0.0.2:1228')],
    /grpc.bind is 127.0.0.1:1228, .* node 2 \(10.0.0.2:1228\) cannot reach/,
  ],
  ['two nodes of one machine', [], [at(1, '127.0.0.1:1228'), at(2, '127.0.0.1:2228')], undefined],
  [
    'nodes that reach each other',
    ['grpc.bind=0.0.0.0:1228', 'grpc.secret=a-secret-of-some-length'],
    [at(1, '10.0.0.1:1228'), at(2, '10.0.0.2:1228')],
    undefined,
  ],
])('with %s, a node warns once if an address is unreachable', (_, set, nodes, wanted) => {
  const logged: string[] = [];
  const { config } = loadConfig({ set: ['node_id=1', ...set] });
  const address = new AddressConflicts(config, (text) => logged.push(text));
  address.check(nodes);
  address.check(nodes.slice(0, 1)); // the other process has exited
  for (let poll = 0; poll < 2; poll++) address.check(nodes);
  expect(logged).toEqual([]);
  for (let poll = 0; poll < 5; poll++) address.check(nodes);
  expect(logged).toEqual(wanted === undefined ? [] : [expect.stringMatching(wanted)]);
});
