import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

let next = randomInt(5_000, 9_000);

/** Returns a free loopback address below the ephemeral ports, so that no outgoing connection takes it meanwhile. */
export async function freeAddress(): Promise<string> {
  for (;;) {
    const port = next++;
    const server = createServer();
    const isFree = await new Promise<boolean>((resolve) => {
      server.once('error', () => resolve(false)).listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
    });
    if (isFree) return `127.0.0.1:${port}`;
  }
}
