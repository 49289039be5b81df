import { expect, it } from '@jest/globals';
import { findLostNodes, nothingToRecover, type Survey } from './select-lost-nodes.js';

const survey = (answering: readonly number[], silent: readonly number[]): Survey => ({
  self: 1,
  runs: true,
  answering,
  silent,
  alreadyRecovered: [],
  last: { index: 9, term: 2 },
  voters: [1, ...answering, ...silent],
  addresses: new Map([[2, 'host:1228']]),
});

it('declares all unresponsive nodes lost if they are named', () => {
  expect(findLostNodes(survey([], [2, 3]), undefined)).toEqual([2, 3]);
  expect(findLostNodes(survey([2], [3, 4, 5]), [3, 4, 5])).toEqual([3, 4, 5]);
});

it('declares no node lost while there is a quorum, and never a responsive or unnamed node', () => {
  expect(() => findLostNodes(survey([2], [3]), [3])).toThrow('which is a quorum');
  expect(() => findLostNodes(survey([2], [3, 4, 5]), [2, 3, 4, 5])).toThrow('node 2 is reachable at host:1228');
  expect(() => findLostNodes(survey([], [2, 3]), [3])).toThrow('unreachable nodes are 2,3');
});

it('declares no node lost if another survivor has already recovered', () => {
  const second = { ...survey([2], [3, 4, 5]), alreadyRecovered: [2] };
  expect(() => findLostNodes(second, [3, 4, 5])).toThrow('node 2 at host:1228 has already recovered without this node');
});

it('advises starting a node that is not running', () => {
  const down = (answering: readonly number[], silent: readonly number[]) => ({
    ...survey(answering, silent),
    runs: false,
  });
  expect(nothingToRecover(down([], []))).toMatch(
    /^node 1 is not running, and there is no other node: .* Start node 1;/,
  );
  expect(nothingToRecover(down([2], []))).toMatch(/^node 1 is not running, and node 2 is reachable: .* Start node 1;/);
  expect(nothingToRecover(survey([2], []))).toMatch(
    /^node 1 is running, and node 2 is reachable: there is nothing to recover/,
  );
  expect(() => findLostNodes(down([2], [3]), undefined)).toThrow(
    'node 1 is not running. Start it: with node 2, which is reachable, it forms a quorum of 1, 2, 3',
  );
});
