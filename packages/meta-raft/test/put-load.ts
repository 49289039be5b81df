// Starts a single node in argv[2] and puts keys, 64 at a time, until it is killed. Prints `key revision .` for each
// acknowledged put.

import { startMeta } from '../src/index.js';

const [, , directory = '', life = ''] = process.argv;
const meta = await startMeta({ nodeId: 1, clusterName: 'kill', directory });
process.stdout.write('ready . .\n');
let next = 0;

async function put(): Promise<never> {
  for (;;) {
    const key = `${life}-${next++}`;
    const { revision } = await meta.client.put(key, Buffer.from(key.repeat(10)));
    process.stdout.write(`${key} ${revision} .\n`);
  }
}

await Promise.all(Array.from({ length: 64 }, put));
