import { connectOver } from '../../src/api/client/connect.js';
import type { Client, ConnectOptions } from '../../src/client/index.js';
import type { TestBroker } from '../../src/testing/index.js';

/** Connects the client in memory. `brokerAt` gets the host name of an address, and throws if it is down. */
export function connectTo(brokerAt: (host: string) => TestBroker, options?: Partial<ConnectOptions>): Promise<Client> {
  const dial = async ({ hostname }: URL) => brokerAt(hostname).openStream();
  return connectOver({ clock: brokerAt('a').clock, dial }, { url: 'mqtt://a', ...options });
}

/** Advances the clock until the promise has settled. */
export async function settled<Result>(test: TestBroker, promise: Promise<Result>): Promise<Result> {
  let isSettled = false;
  const done = () => {
    isSettled = true;
  };
  promise.then(done, done);
  for (await test.idle(); !isSettled; ) await test.advance('1s');
  return await promise;
}
