// Measures the server's CPU time for one page of each listing, with few items and with ten times as many. The baseline
// of the large size is the small one.

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Broker, LAUNCHER, robustmq } from '../brokers.js';
import { cpuMicroseconds, freePort, pinToClientCore } from '../processes.js';
import { concurrently, createSession, publishAll } from '../raw-clients.js';
import { EARLIER, OURS, type Row, Samples } from '../samples.js';
import { attempt, type BenchContext, interleave, type Report } from '../section.js';
import { median } from '../statistics.js';

/** `count` is the large size. */
const LISTINGS = {
  users: { title: 'a page of users', count: 20_000, path: '/users?limit=50' },
  queues: { title: 'a page of queues with jobs', count: 500, path: '/queues?limit=50' },
  retained: {
    title: 'a rare filter among retained topics',
    count: 50_000,
    path: '/retained-messages?topicFilter=state/%2B/alarm',
  },
  subscriptions: { title: "one client's subscriptions", count: 2_000, path: '/subscriptions?clientId=device0' },
} as const;
type Listing = keyof typeof LISTINGS;

const NAMES = Object.keys(LISTINGS) as Listing[]; // an object literal has no other keys
const SIZES = ['small', 'large'] as const;
type Size = (typeof SIZES)[number];
const JOBS_PER_QUEUE = 100;
const WARMUP_REQUESTS = 2;
const REQUESTS = 5;

const countOf = (name: Listing, size: Size, quick: boolean): number =>
  LISTINGS[name].count / (size === 'small' ? 10 : 1) / (quick ? 50 : 1);

export async function run({ quick, rounds, earlier, scratch }: BenchContext): Promise<Report> {
  pinToClientCore();
  const rows = NAMES.flatMap((name) =>
    SIZES.map((size): [string, Row] => [
      `${name} ${size}`,
      { title: `${LISTINGS[name].title}, of ${countOf(name, size, quick).toLocaleString('en-US')} (CPU ms)` },
    ]),
  );
  const samples = new Samples(Object.fromEntries(rows), rounds);
  const builds = [{ name: OURS, launcher: LAUNCHER }, ...(earlier ? [{ name: EARLIER, launcher: earlier }] : [])];
  for (const [{ name, launcher }, round] of interleave(builds, rounds))
    for (const size of SIZES)
      await attempt(`${name}, ${size} listings`, async () => {
        const costs = await measure(launcher, (listing) => countOf(listing, size, quick), scratch);
        for (const [listing, ms] of costs) samples.recorder(name, round)(`${listing} ${size}`, ms);
      });
  const growth = NAMES.map(
    (name) => `- ${LISTINGS[name].title}: ${samples.quotient(`${name} large`, `${name} small`)}`,
  );
  return {
    markdown: ['### Listings', samples.byRow(), 'The cost with ten times the items:', growth.join('\n')].join('\n\n'),
    comparison: samples.comparison(),
  };
}

/** Returns the median CPU milliseconds of a request. The median leaves out background work. */
async function measure(
  launcher: string,
  count: (name: Listing) => number,
  scratch: string,
): Promise<Map<Listing, number>> {
  const http = `127.0.0.1:${await freePort()}`;
  const queues = Array.from({ length: count('queues') }, (_, i) => `queues.q${i}.filter=site/${i}/#`);
  const broker = await Broker.start(robustmq([`http.bind=${http}`, ...queues], launcher));
  const command = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(launcher, [...args, '--data-path', broker.directory])).stdout;

  const { port } = broker;
  await publishAll(port, { count: queues.length * JOBS_PER_QUEUE, topic: (i) => `site/${i % queues.length}/job` });
  const topic = (i: number): string => `state/${i}/${i % (count('retained') / 10) === 0 ? 'alarm' : 'value'}`;
  await publishAll(port, { count: count('retained'), topic, retain: true });
  await concurrently(count('subscriptions'), 50, (i) => createSession(port, `device${i}`, `commands/${i}`));
  // Users come last, because the first one ends anonymous access.
  const names = join(scratch, 'users.txt');
  writeFileSync(names, Array.from({ length: count('users') }, (_, i) => `user-${i}\n`).join(''));
  await command('users', 'provision', names, '--output', join(broker.directory, 'passwords.csv'));
  const { token } = JSON.parse(await command('tokens', 'add', 'bench', '--role', 'admin', '--json'));

  const costs = new Map<Listing, number>();
  for (const name of NAMES) {
    const request = async (): Promise<void> => {
      const headers = { authorization: `Bearer ${token}` };
      const response = await fetch(`http://${http}/api/v2${LISTINGS[name].path}`, { headers });
      const text = await response.text();
      if (!response.ok || JSON.parse(text).items.length === 0) throw new Error(`${name}: ${text}`);
    };
    const microseconds: number[] = [];
    while (microseconds.length < WARMUP_REQUESTS + REQUESTS)
      microseconds.push(await cpuMicroseconds([broker.process], request));
    costs.set(name, median(microseconds.slice(WARMUP_REQUESTS)) / 1000);
  }
  await broker.remove();
  return costs;
}
