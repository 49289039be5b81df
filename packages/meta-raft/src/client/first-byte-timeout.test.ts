import type { Socket } from 'node:net';
import { expect, it } from '@jest/globals';
import { channelCredentials } from './first-byte-timeout.js';

/** Connects a socket whose timeouts the test fires. */
async function connect() {
  const timeouts: { readonly ms: number; readonly fire: () => void }[] = [];
  const socket = {
    bytesRead: 0,
    error: undefined as Error | undefined,
    setTimeout: (ms: number, fire?: () => void) => fire && timeouts.push({ ms, fire }),
    destroy(error: Error) {
      this.error = error;
    },
  };
  const connector = channelCredentials(undefined)._createSecureConnector({ path: '127.0.0.1:1228' }, {});
  await connector.connect(socket as unknown as Socket); // no other member is used
  return { socket, timeouts };
}

it('closes a connection that is silent for two seconds', async () => {
  const { socket, timeouts } = await connect();
  for (const { fire } of timeouts) fire(); // also those that are set meanwhile
  expect(timeouts.reduce((sum, { ms }) => sum + ms, 0)).toBe(2000);
  expect(socket.error?.message).toBe('no response within 2000 ms of connecting');
});

it('keeps a connection whose response is read only after a stall of this process', async () => {
  const { socket, timeouts } = await connect();
  timeouts.shift()?.fire();
  socket.bytesRead = 9;
  for (const { fire } of timeouts) fire();
  expect(socket.error).toBeUndefined();
});
