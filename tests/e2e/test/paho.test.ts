// Runs the checks in src/paho_checks.py with Debian's python3-paho-mqtt against the built server. `.ci/run` installs
// Paho; without it these tests are skipped with a notice.

import { execFile, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';
import { ServingTogether } from '../src/serving-together.js';

/** Prefer Debian's Python, which finds Debian's packages regardless of PATH. */
const python = ['/usr/bin/python3', 'python3'].find(
  (command) => spawnSync(command, ['-c', 'import paho.mqtt.client']).status === 0,
);
if (python === undefined)
  process.stderr.write('skipped: paho-mqtt for Python is not installed (apt-get install python3-paho-mqtt)\n');

const CHECKS = ['qos', 'will', 'retained', 'session'];
const VERSIONS = ['3.1', '3.1.1', '5.0'];

(python === undefined ? it.skip : it).each([
  { nodes: [1], where: 'at one node' },
  { nodes: [1, 2, 3], where: 'with each connection at another node than the last one' },
])(
  'Paho publishes and receives at every QoS, with wills, retained messages and sessions, in every MQTT version, $where',
  async ({ nodes }) => {
    await using cluster = await ServingTogether.start(nodes);
    const ports = cluster.addresses.map((address) => address.replace(/^.*:/, ''));
    const script = fileURLToPath(new URL('../src/paho_checks.py', import.meta.url));
    const said = await new Promise<string>((resolve) => {
      execFile(python ?? '', [script, ...ports], (_error, stdout, stderr) => resolve(`${stdout}${stderr}`));
    });
    const wanted = VERSIONS.flatMap((version) => CHECKS.map((check) => `ok ${check} ${version}`));
    expect(said.trim().split('\n')).toEqual([...wanted, 'ok five 5.0']);
  },
  120_000,
);
