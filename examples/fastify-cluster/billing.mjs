// Stands in for your billing service. A job can repeat after a failure, so a real service ignores an id that it knows.

import { appendFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';

export async function bill({ id, kwh }, signal) {
  if (!(kwh >= 0)) throw new Error(`${kwh} is not an amount of energy`);
  await setTimeout(100, undefined, { signal });
  await appendFile('data/billed.txt', `${id} ${kwh}\n`, { flush: true });
}
