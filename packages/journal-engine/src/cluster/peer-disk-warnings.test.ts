import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import type { NodeView } from '../model/replica-placement.js';
import { PeerDiskWarnings } from './peer-disk-warnings.js';

it('peers log once that the disks of a node are full, and once that it accepts records again', () => {
  const lines: string[] = [];
  const say = (fields: object | string, text?: string) => void lines.push(`${JSON.stringify(fields)} ${text}`);
  const nodes = new PeerDiskWarnings(1, { ...nullLogger, warn: say, info: say });
  const disk = (node: number, incarnation: string, full?: true): NodeView => ({
    replica: { node, incarnation },
    standing: 'live',
    mode: 'serves',
    freeBytes: 0,
    open: 0,
    leads: 0,
    full,
  });
  nodes.update([disk(1, 'a', true), disk(2, 'b', true), disk(2, 'c')]); // it has already logged its own state
  expect(lines).toEqual([]);
  for (let i = 0; i < 2; i++) nodes.update([disk(2, 'b', true), disk(2, 'c', true)]);
  nodes.update([{ ...disk(2, 'b'), standing: 'gone' }]);
  for (let i = 0; i < 2; i++) nodes.update([disk(2, 'b'), disk(2, 'c', true)]);
  nodes.update([{ ...disk(2, 'b', true), hangs: 'now' }]);
  expect(lines).toEqual([
    expect.stringMatching(/^\{"node":2\} the disk of a peer is full/),
    expect.stringMatching(/^\{"node":2\} a peer whose disk was full or hung accepts records again/),
    expect.stringMatching(
      /^\{"node":2\} the disk of a peer is hung or was hung recently: other nodes take over its writes/,
    ),
  ]);
});
