// Starts the files in the order of the configuration's `testMatch`, in which a stage lists its longest first. Jest
// orders them by their previous duration, but in a fresh clone it would fall back to file size.
import { normalize } from 'node:path';
import Sequencer from '@jest/test-sequencer';

export default class ListedOrder extends Sequencer {
  sort(tests) {
    const rank = ({ path, context }) => context.config.testMatch.findIndex((listed) => normalize(listed) === path);
    return super.sort(tests).sort((one, other) => rank(one) - rank(other));
  }
}
