// Starts the longest tests first, so that no worker runs a long test while the others are idle. Jest orders tests by
// their previous duration, but in a fresh clone it would fall back to file size.
import Sequencer from '@jest/test-sequencer';
import { FOLDERS, longestTestsIn } from './long-tests.mjs';

/** The longest test of each package, then the second longest of each, and so on. */
const LONGEST = FOLDERS.flatMap((folder) => longestTestsIn(folder).map((path, rank) => ({ folder, path, rank })))
  .sort((one, other) => one.rank - other.rank)
  .map(({ folder, path }) => `/${folder}/${path}`);

export default class LongestFirst extends Sequencer {
  sort(tests) {
    const sorted = super.sort(tests);
    if (sorted.some(({ duration }) => duration !== undefined)) return sorted;
    const isLong = ({ path }) => LONGEST.some((name) => path.endsWith(name));
    const place = ({ path }) => LONGEST.findIndex((name) => path.endsWith(name));
    const long = sorted.filter(isLong).sort((one, other) => place(one) - place(other));
    const batches = sorted.filter(({ path }) => path.endsWith('.test.mjs'));
    return [...new Set([...long, ...batches, ...sorted])];
  }
}
