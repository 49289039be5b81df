// One offer of topic aliases serves resumed sessions of both MQTT.js and Paho for Java. It relies on Paho reading the
// offer as a signed number, so run this test with each new release of Paho.

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { ServingTogether } from '../src/serving-together.js';
import { TcpProxy } from '../src/tcp-proxy.js';

const JAR = join(homedir(), '.cache/robustmq/paho-java/org.eclipse.paho.mqttv5.client-1.2.5.jar');
const METER = fileURLToPath(new URL('../src/PahoMeter.java', import.meta.url));
const READINGS = ['1', '2', '3', '4', '5'];
if (!existsSync(JAR)) process.stderr.write('skipped: topic aliases, because Paho for Java is not installed\n');

afterEach(cleanUp);

(existsSync(JAR) ? it : it.skip)(
  'MQTT.js and Paho for Java deliver every reading across a lost connection',
  async () => {
    await using server = await ServingTogether.start([1]);
    const link = await TcpProxy.open(Number(new URL(server.urlOf(1)).port));
    cleanups.push(() => link.close());
    const arrived = { 'meters/js': new Set(), 'meters/paho': new Set() };
    const reader = await connect(server.urlOf(1), {});
    reader.on('message', (topic, payload) => arrived[topic as keyof typeof arrived].add(String(payload)));
    await reader.subscribeAsync('meters/#', { qos: 1 });

    const js = await connect(`mqtt://127.0.0.1:${link.port}`, { ...DASHBOARD, reconnectPeriod: 100 });
    js.on('error', () => {}); // the link refuses it
    const paho = spawn('java', ['-XX:TieredStopAtLevel=1', '-cp', JAR, METER, `tcp://127.0.0.1:${link.port}`]);
    cleanups.push(async () => paho.kill('SIGKILL'));
    const sent: string[] = [];
    createInterface({ input: paho.stdout }).on('line', (line) => sent.push(line));
    const publish = async (reading: string) => {
      js.publish(reading === '1' ? 'meters/js' : '', reading, { qos: 1, properties: { topicAlias: 1 } });
      paho.stdin.write(`${reading}\n`);
      await until(() => sent.includes(reading));
    };
    const expectArrived = (readings: string[]) =>
      eventually(async () =>
        expect(arrived).toEqual({ 'meters/js': new Set(readings), 'meters/paho': new Set(readings) }),
      );

    for (const reading of READINGS.slice(0, 2)) await publish(reading);
    await expectArrived(READINGS.slice(0, 2));
    link.set('silent');
    for (const reading of READINGS.slice(2)) await publish(reading);
    link.set('refused');
    link.set('open');
    await expectArrived(READINGS);
  },
  120_000,
);
