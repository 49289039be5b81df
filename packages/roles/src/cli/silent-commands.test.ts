import { expect, it } from '@jest/globals';
import { formatSilentTopics } from './silent-commands.js';

it('each line has the duration, the usual interval, and the longest gap or the configured limit', () => {
  const common = { lastMs: 0, silentMs: 18_720_000, limitMs: 600_000 };
  const topics = [
    { ...common, topic: 'cellar/freezer', limitSource: 'learned' as const, intervalMs: 30_000, longestGapMs: 120_000 },
    { ...common, topic: 'x'.repeat(65_535), limitSource: 'configured' as const, longestGapMs: 0 },
  ];
  const items = [{ client: 'gateway', count: 2, topics }];
  expect(formatSilentTopics({ say: 'A summary', items, notes: ['A note.'] }).split('\n')).toEqual([
    'A summary.',
    '',
    'Client gateway: 2 silent topics',
    '  cellar/freezer  silent for 5 h 12 min; usual interval 30 s, longest gap 2 min',
    `  ${'x'.repeat(160)}… (65535 characters)  silent for 5 h 12 min; configured limit 10 min`,
    '',
    'A note.',
  ]);
});
