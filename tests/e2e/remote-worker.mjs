// A worker process of remote-workers.test.ts. It reports each job that it has finished.

import { setTimeout } from 'node:timers/promises';

const [library, options] = process.argv.slice(2);
const { connect } = await import(library);
const client = await connect({ ...JSON.parse(options), logger: {} });
process.once('SIGTERM', () => client.close().then(() => process.disconnect()));

async function handle({ topicName: key, payload }, { jobId, attempt, signal }) {
  const number = Number(payload);
  if (number % 7 === 3 && attempt === 1) throw new Error('the first attempt fails');
  await setTimeout(20, undefined, { signal });
  await new Promise((resolve) => process.send({ key, number, jobId }, resolve));
}

await client.work('billing', 'orders/#', handle, { concurrency: 8 });
process.send('started');
