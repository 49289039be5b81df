// A worker with the server's own client. It runs eight jobs at once.

import { setTimeout } from 'node:timers/promises';
import { connect } from 'robustmq/client';

const client = await connect({ url: (process.env.MQTT_URL ?? 'mqtt://127.0.0.1:1883').split(',') });
for (const name of ['SIGTERM', 'SIGINT']) process.once(name, () => client.close());

// Resolving acknowledges the job, and throwing retries it. A job can run twice, so pass the `idempotencyKey` of the second
// argument to whatever must happen only once.
async function handle({ topicName, payload }, { signal }) {
  console.log(`started ${topicName}`);
  await setTimeout(JSON.parse(payload).seconds * 1000, undefined, { signal });
  console.log(`finished ${topicName}`);
}

await client.work('workers', 'jobs/#', handle, { concurrency: 8, closeTimeoutMs: 600_000 });
