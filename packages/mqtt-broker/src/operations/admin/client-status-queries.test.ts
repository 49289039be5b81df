import { expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { ClientStatusQueries } from './client-status-queries.js';

it('lists the subscriptions of one client without visiting the other sessions', async () => {
  const record = { topicFilter: 'a', qos: 1, noLocal: false };
  const pump = { clientId: 'pump', subscriptions: new Map([['a', { record }]]) };
  const sessions = jest.fn(() => [pump]);
  const session = (clientId: string) => (clientId === 'pump' ? pump : undefined);
  const queries = new ClientStatusQueries({ clock: systemClock, sessions, session } as never);
  expect(await queries.subscriptions({ clientId: 'pump', limit: 10 })).toEqual([{ clientId: 'pump', ...record }]);
  expect(await queries.subscriptions({ clientId: 'valve', limit: 10 })).toEqual([]);
  expect(sessions).not.toHaveBeenCalled();
});
