import { expect, it } from '@jest/globals';
import { formatSilentTopics } from './silent-commands.js';

it('topics are listed under their client, and long names are truncated', () => {
  const common = { lastPublishedAtMs: 0, silentMs: 18_720_000, limitMs: 600_000 };
  const topics = [
    { ...common, topic: 'cellar/freezer', say: 'silent for 5 h 12 min; usual interval 30 s, longest gap 2 min' },
    { ...common, topic: 'x'.repeat(65_535), say: 'silent for 5 h 12 min; configured limit 10 min' },
  ];
  const items = [{ clientId: 'gateway', topicCount: 2, topics }];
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
