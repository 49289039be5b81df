// Debian's mosquitto as a home broker, with a minimal bridge (an address and a topic) to RobustMQ.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { freePort } from '@robustmq/e2e/server-process';
import type { BrokerAddress } from '../src/client.js';
import { type Deployment, deploy } from '../src/deployment.js';
import { MqttJsClient } from '../src/mqttjs-client.js';

const installed = spawnSync('mosquitto', ['-h']).error === undefined;
if (!installed) process.stderr.write('skipped: mosquitto is not installed (apt-get install mosquitto)\n');

(installed ? describe : describe.skip)('a Mosquitto bridge with default settings', () => {
  const client = new MqttJsClient('3.1.1');
  let cloud: Deployment;
  let home: BrokerAddress;
  let mosquitto: ChildProcess;
  let directory: string;

  beforeAll(async () => {
    cloud = await deploy('one node');
    directory = await mkdtemp(join(tmpdir(), 'robustmq-bridge-'));
    const port = await freePort();
    home = { tcp: `127.0.0.1:${port}`, ws: '' };
    const settings = [
      `listener ${port} 127.0.0.1`,
      'allow_anonymous true',
      'connection cloud',
      `address ${cloud.broker.tcp}`,
      'topic # both 1',
    ];
    await writeFile(join(directory, 'mosquitto.conf'), `${settings.join('\n')}\n`);
    mosquitto = spawn('mosquitto', ['-c', join(directory, 'mosquitto.conf')], { stdio: 'ignore' });
  });

  afterAll(async () => {
    await client.close();
    const ended = once(mosquitto, 'close');
    mosquitto.kill('SIGKILL');
    await ended;
    await cloud.stop();
    await rm(directory, { recursive: true, force: true });
  });

  it('connects, reports its state, receives no echo of its own messages, and preserves the retain flag', async () => {
    const watcher = await client.listen(cloud.broker, { filters: ['$SYS/broker/connection/+/state', 'lamp/#'] });
    await watcher.inbox.until((messages) => messages.some(({ payload }) => payload === '1'));

    const atHome = await client.listen(home, { filters: ['lamp/#'] });
    await client.publish(home, { topic: 'lamp/1', payloads: ['from home'] });
    await watcher.inbox.until((messages) => messages.some(({ payload }) => payload === 'from home'));
    await client.publish(cloud.broker, { topic: 'lamp/1', payloads: ['from the cloud'], retain: true });
    expect(await atHome.inbox.before('from the cloud')).toEqual(['from home']);

    const later = await client.listen(home, { filters: ['lamp/#'] });
    expect(await later.inbox.count(1)).toMatchObject([{ payload: 'from the cloud', retain: true }]);
    await Promise.all([watcher.leave(), atHome.leave(), later.leave()]);
  });
});
