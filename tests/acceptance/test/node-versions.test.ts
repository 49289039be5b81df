// A short test of the built server and its native addons on every supported Node version. `.ci/run` installs the
// versions; the test of a missing version is skipped with a notice.

import { existsSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { webSocket } from '../src/access.js';
import { everyQos, retained, waiting } from '../src/delivery.js';
import { deploy } from '../src/deployment.js';
import { MqttJsClient } from '../src/mqttjs-client.js';
import type { Scenario } from '../src/scenario.js';
import { delayed } from '../src/topics.js';
import { lostClient } from '../src/wills.js';

const MAIN_JOB: readonly Scenario[] = [everyQos, retained, waiting, lostClient, delayed, webSocket];

/** With three processes, all client traffic crosses a process boundary. */
const PROCESSES: Readonly<Record<number, string>> = { 22: '1', 24: '3', 26: '1' };

for (const major of [22, 24, 26]) {
  const node = join(homedir(), `.cache/robustmq/node-${major}/node_modules/node/bin/node`);
  const isThere = existsSync(node);
  if (!isThere) process.stderr.write(`skipped: ${node} is not there; .ci/run installs it\n`);

  (isThere ? it : it.skip)(`the built server works on Node ${major}`, async () => {
    const client = new MqttJsClient('5.0');
    const settings = { 'mqtt.processes': PROCESSES[major] ?? '1' };
    const deployment = await deploy('one node', { program: { env: { ROBUSTMQ_NODE: node } }, settings });
    try {
      expect(await readlink(`/proc/${deployment.process.pid}/exe`)).toBe(node);
      const trials = MAIN_JOB.map((scenario, i) => ({ scenario, trial: { client, deployment, name: `job-${i}` } }));
      await Promise.all(trials.map(({ scenario, trial }) => scenario.before?.(trial)));
      await deployment.restart('SIGKILL', { settings });
      await Promise.all(trials.map(({ scenario, trial }) => scenario.run(trial)));
    } finally {
      await client.close();
      await deployment.stop();
    }
  });
}
