import { expect, it } from '@jest/globals';
import { MiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { deferKeepalive } from './bulk-connections.js';

function connection() {
  const clock = new ManualClock();
  const socket = { bytesRead: 0, bytesWritten: 0 };
  const pongs: (() => void)[] = [];
  const session = { socket, ping: (done: () => void) => pongs.push(done) > 0 };
  deferKeepalive(session as never, clock);
  /** Returns what the keepalive of grpc-js sees of its next ping. */
  const keepalive = async () => {
    clock.advance(10_000);
    let outcome = 'waits';
    const isSent = session.ping(() => {
      outcome = 'answered';
    });
    await Promise.resolve();
    return isSent ? outcome : 'failed';
  };
  return { socket, pongs, keepalive };
}

it('a client must answer pings, except while its upload is arriving', async () => {
  const { socket, keepalive } = connection();
  socket.bytesRead += MiB;
  expect(await keepalive()).toBe('answered');
  socket.bytesRead += 100;
  expect(await keepalive()).toBe('waits');
});

it('a ping behind a large response gets time for it, but not forever', async () => {
  const { socket, keepalive } = connection();
  socket.bytesWritten += MiB;
  for (let n = 0; n < 7; n++) expect(await keepalive()).toBe('answered');
  expect(await keepalive()).toBe('failed');
});

it('the usual timeout applies again once that ping is answered', async () => {
  const { socket, pongs, keepalive } = connection();
  socket.bytesWritten += MiB;
  await keepalive();
  pongs.shift()?.();
  expect(await keepalive()).toBe('waits');
});
