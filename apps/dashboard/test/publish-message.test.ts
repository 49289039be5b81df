import { expect, jest, test } from '@jest/globals';
import { publishMessage } from '../src/data/publish-message.js';

test.each([
  { payload: '', retain: true, confirmed: undefined, isSent: false },
  { payload: '', retain: true, confirmed: 'other', isSent: false },
  { payload: '', retain: true, confirmed: 'door', isSent: true },
  { payload: '', retain: false, confirmed: undefined, isSent: true },
  { payload: 'open', retain: true, confirmed: undefined, isSent: true },
])('only deleting a retained message needs a confirmation: %j', async ({ payload, retain, confirmed, isSent }) => {
  using fetch = jest.spyOn(globalThis, 'fetch');
  fetch.mockResolvedValue(Response.json({ message: 'text' }));
  const outcome = await publishMessage({ topic: 'door', payload, qos: 1, retain }, confirmed);
  expect(outcome).toEqual(isSent ? { published: { message: 'text' } } : { topicToConfirm: 'door', preview: 'text' });
  expect(fetch.mock.calls.map(([url]) => String(url).includes('dryRun'))).toEqual([!isSent]);
});
