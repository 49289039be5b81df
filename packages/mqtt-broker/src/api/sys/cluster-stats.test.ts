import { expect, it } from '@jest/globals';
import { addUp } from './cluster-stats.js';

it('numbers are summed over all brokers, shared values count once, and strings come from the local broker', () => {
  const own = { version: 'RobustMQ 2', 'clients/total': 3, 'load/sockets/1min': '1.50', 'store/messages/count': 9 };
  const other = { version: 'RobustMQ 1', 'clients/total': 4, 'load/sockets/1min': '0.25', 'store/messages/count': 7 };
  const older = { 'clients/total': 1 };
  expect(addUp(own, [other, older])).toEqual({
    version: 'RobustMQ 2',
    'clients/total': 8,
    'load/sockets/1min': '1.75',
    'store/messages/count': 7,
  });
});
