import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nodeStateText } from '../../test/node-states.js';
import { aboveAverage } from '../operations/client-balance.js';
import { balanceClients } from './rebalance-clients.js';

const broker = (node: number, clients: number, { acceptsClients = true } = {}) => ({
  node,
  clients,
  nodeState: nodeStateText({ acceptsClients }),
});

it('disconnects the clients that a node has above the average of the accepting nodes', () => {
  expect(aboveAverage([broker(1, 10), broker(2, 5), broker(3, 0)])).toEqual(new Map([[1, 5]]));
  expect(aboveAverage([broker(1, 3), broker(2, 4), broker(3, 4)])).toEqual(new Map()); // the best possible result
  expect(aboveAverage([broker(1, 9), broker(2, 1, { acceptsClients: false }), broker(3, 1)])).toEqual(
    new Map([[1, 4]]),
  );
  expect(aboveAverage([])).toEqual(new Map());
});

/** Rebalances clients that reconnect to `next` a second after a disconnect. Returns output and exit code. */
async function balanced(clients: readonly number[], next: (from: number) => number | undefined) {
  const clock = new ManualClock();
  const now = [...clients];
  const lines: string[] = [];
  const send = async (counts: ReadonlyMap<number, number>) => {
    for (const [node, count] of counts) {
      now[node - 1] = (now[node - 1] ?? 0) - count;
      clock.setTimer(1_000, () => {
        const to = next(node);
        if (to !== undefined) now[to - 1] = (now[to - 1] ?? 0) + count;
      });
    }
  };
  const ask = async () => now.map((count, at) => broker(at + 1, count));
  let isOver = false;
  const deps = { clock, durationMs: 10_000, ask, send, print: (line: string) => lines.push(line) };
  const over = balanceClients(deps).then((code) => {
    lines.push(`exit ${code}`);
    isOver = true;
  });
  await until(() => isOver, { step: () => clock.advanceAndSettle(250) });
  await over;
  return lines;
}

it('converges if all clients use the next address of the same list', async () => {
  expect(await balanced([0, 19, 18], (from) => (from % 3) + 1)).toEqual([
    'node 2 moves 6 clients to its peers',
    'node 3 moves 5 clients to its peers',
    'node 3 moves 6 clients to its peers',
    'clients now: node 1 11, node 2 13, node 3 13',
    'exit 0',
  ]);
});

it('continues if the clients of one node have all moved to another node and overloaded it', async () => {
  expect(await balanced([6, 0, 10], (from) => (from % 3) + 1)).toEqual([
    'node 3 moves 4 clients to its peers',
    'node 1 moves 4 clients to its peers',
    'clients now: node 1 6, node 2 4, node 3 6',
    'exit 0',
  ]);
});

it('reports clients that return to the node that disconnected them, and leaves them there', async () => {
  expect(await balanced([12, 0, 0], (from) => from)).toEqual([
    'node 1 moves 8 clients to its peers',
    'clients now: node 1 12, node 2 0, node 3 0',
    'clients choose their node when they reconnect. Check that they have the addresses of all nodes',
    'exit 1',
  ]);
});

it('stops waiting for clients that do not reconnect', async () => {
  expect(await balanced([2, 0], () => undefined)).toEqual([
    'node 1 moves 1 client to its peers',
    'clients now: node 1 1, node 2 0',
    'exit 0',
  ]);
  expect(await balanced([1, 1], () => undefined)).toEqual(['clients are already balanced', 'exit 0']);
});
