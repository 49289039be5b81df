import { expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/test-broker.js';

it('refuses to delete a session when the shutdown has written the last records', async () => {
  const test = await TestBroker.start();
  const client = await test.connect({ clientId: 'billing', properties: { sessionExpiryInterval: 3600 } });
  await client.subscribe('orders', { qos: 1 });
  await test.close();
  const forget = () => test.broker.admin.disconnectClient('billing', 'session');
  await expect(forget()).rejects.toMatchObject({ code: 'ENGINE_CLOSED' });
  await test.restart();
  expect(await forget()).toBe('away');
  await test.close();
});
