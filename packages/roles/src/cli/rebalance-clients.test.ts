import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { aboveAverage, balanceClients } from './rebalance-clients.js';

const broker = (node: number, clients: number, state = 'serves') => ({ node, clients, state });

it('sends away what a node has above the average of those that take clients', () => {
  expect(aboveAverage([broker(1, 10), broker(2, 5), broker(3, 0)])).toEqual(new Map([[1, 5]]));
  expect(aboveAverage([broker(1, 3), broker(2, 4), broker(3, 4)])).toEqual(new Map()); // no better is possible
  expect(aboveAverage([broker(1, 9), broker(2, 1, 'standing by: drained'), broker(3, 1)])).toEqual(new Map([[1, 4]]));
  expect(aboveAverage([])).toEqual(new Map());
});

/** Clients that take `next` after the node that sent them away, a second later. Returns what is printed. */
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
  const deps = { clock, overMs: 10_000, ask, send, print: (line: string) => lines.push(line) };
  const over = balanceClients(deps).then(() => {
    isOver = true;
  });
  while (!isOver) await clock.advanceAndSettle(250);
  await over;
  return lines;
}

it('comes out even where all clients take the next address of one list', async () => {
  expect(await balanced([0, 19, 18], (from) => (from % 3) + 1)).toEqual([
    'node 2 moves 6 clients to its peers',
    'node 3 moves 5 clients to its peers',
    'node 3 moves 6 clients to its peers',
    'clients now: node 1 11, node 2 13, node 3 13',
  ]);
});

it('goes on where the clients of one node have all gone to another one that now has too many', async () => {
  expect(await balanced([6, 0, 10], (from) => (from % 3) + 1)).toEqual([
    'node 3 moves 4 clients to its peers',
    'node 1 moves 4 clients to its peers',
    'clients now: node 1 6, node 2 4, node 3 6',
  ]);
});

it('says so where clients come back to the node that sent them away, and leaves them there', async () => {
  expect(await balanced([12, 0, 0], (from) => from)).toEqual([
    'node 1 moves 8 clients to its peers',
    'clients now: node 1 12, node 2 0, node 3 0',
    'clients choose their node when they reconnect. Check that they have the addresses of all nodes',
  ]);
});

it('waits no longer for clients that do not come back', async () => {
  expect(await balanced([2, 0], () => undefined)).toEqual([
    'node 1 moves 1 client to its peers',
    'clients now: node 1 1, node 2 0',
  ]);
  expect(await balanced([1, 1], () => undefined)).toEqual(['clients are already balanced']);
});
