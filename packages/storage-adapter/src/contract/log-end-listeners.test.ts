import { expect, it } from '@jest/globals';
import { parseShardId } from './argument-validation.js';
import { EndListeners } from './log-end-listeners.js';

it('reports only increasing log ends, and the first and last listener of a shard', () => {
  const [a, b] = [parseShardId('a'), parseShardId('b')];
  const seen: string[] = [];
  const ends = new EndListeners({
    onFirstListener: (shard) => seen.push(`${shard} begins`),
    onLastListenerRemoved: (shard) => seen.push(`${shard} ends`),
  });
  const stopOne = ends.listen(a, (end) => seen.push(`one ${end}`));
  const stopTwo = ends.listen(a, (end) => {
    seen.push(`two ${end}`);
    stopTwo();
  });
  for (const end of [0, 5, 5, 4, 6]) ends.advance(a, end);
  ends.advance(b, 9); // no listener
  expect([ends.shards, ends.has(a), ends.has(b)]).toEqual([[a], true, false]);
  expect([ends.lastEnd(a), ends.lastEnd(b)]).toEqual([6, 0]);
  stopOne();
  expect(seen).toEqual(['a begins', 'one 5', 'two 5', 'one 6', 'a ends']);

  const stopLater = ends.listen(a, (end) => seen.push(`later ${end}`));
  stopOne(); // a second call does not affect the later listener
  ends.advance(a, 6);
  stopLater();
  expect(seen.slice(5)).toEqual(['a begins', 'later 6', 'a ends']);
});
