import { expect, it } from '@jest/globals';
import { formatKickResult } from './client-commands.js';

it('disconnecting a client reports whether and where it was connected', () => {
  const press = { clientId: 'press-4', address: '10.0.0.4:5123', mqtt: '5.0', node: 2, username: undefined };
  const other = { ...press, clientId: 'press-40' };
  expect(formatKickResult('press-4', { total: 2, clients: [other, press], missing: [] })).toBe(
    'press-4 from 10.0.0.4:5123 on node 2 is disconnected',
  );
  expect(formatKickResult('press-4', { total: 1, clients: [other], missing: [] })).toBe('press-4 was not connected');
  const unknown = 'press-4 is disconnected, if it was connected';
  expect(formatKickResult('press-4', { total: 2, clients: [other], missing: [] })).toBe(unknown);
  expect(formatKickResult('press-4', undefined)).toBe(unknown);
});
