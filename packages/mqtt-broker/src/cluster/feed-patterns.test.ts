import { expect, it } from '@jest/globals';
import { FeedPatterns } from './feed-patterns.js';
import { decodeFilterChange, FilterAnnouncer } from './filter-announcer.js';

it.each([
  [['d/1/cmd/#', 'd/2/cmd/#', 'd/3/cmd/#'], ['d/+/cmd/#']],
  [['s/1/d/1/cmd', 's/2/d/2/cmd'], ['s/+/d/+/cmd']],
  [
    ['d/1/cmd', 'd/1/cfg', 'd/2/cmd', 'd/3/cfg'],
    ['d/1/+', 'd/+/cmd', 'd/+/cfg'],
  ],
  [['a/1', 'b/2', 'c', 'c/#'], []],
])('learns from %j the patterns %j', (filters, expected) => {
  const patterns = new FeedPatterns();
  for (const filter of filters) patterns.add(filter, 0);
  expect(patterns.all).toEqual(expected);
});

function announcerWithPeer() {
  const state = { nowMs: 0, usesPatterns: true, sent: [] as unknown[] };
  const peer = { send: (_: number, content: Buffer) => state.sent.push(decodeFilterChange(content)) } as never;
  const announcer = new FilterAnnouncer({
    admitsPeers: () => true,
    peers: () => [peer],
    nowMs: () => state.nowMs,
    usesPatterns: () => state.usesPatterns,
  });
  const hold = (device: number) => {
    void announcer.hold(`d/${device}/cmd`, 'kept');
    return announcer.requiredVersion;
  };
  return { state, announcer, hold };
}

it('announces a pattern before its filter, and accepts older hints while it covers new filters', () => {
  const { state, hold } = announcerWithPeer();
  expect([1, 2, 3, 4].map(hold)).toEqual([1, 2, 2, 2]);
  expect(state.sent.slice(1, 3)).toEqual([
    { change: 'patterns', patterns: ['d/+/cmd'] },
    { change: 'add', kind: 'kept', filter: 'd/2/cmd' },
  ]);
});

it.each(['expired', 'a peer has joined', 'a peer runs an earlier release'])('trusts no pattern once %s', (why) => {
  const { state, announcer, hold } = announcerWithPeer();
  for (const device of [1, 2, 3]) hold(device);
  if (why === 'expired') state.nowMs = 10_000;
  else if (why === 'a peer has joined') announcer.announceAll({ send: () => {} } as never);
  else state.usesPatterns = false;
  announcer.expirePatterns();
  expect(hold(4)).toBe(4);
  if (state.usesPatterns) expect(state.sent).toContainEqual({ change: 'patterns', patterns: [] });
});
