import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { loadConfig } from '@robustmq/node-runtime';
import { importBridges } from './import-bridges.js';

it('returns valid settings from all files of a mosquitto.conf', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-import-'));
  try {
    const included = join(directory, 'conf.d');
    await mkdir(included);
    await writeFile(join(directory, 'mosquitto.conf'), `persistence true\ninclude_dir ${included}\n`);
    const bridge = `connection cloud
address mqtt.example:8883
bridge_cafile /etc/ssl/ca.pem
remote_clientid plant7
remote_password secret
keepalive_interval 30
notification_topic plant7/link
bridge_outgoing_retain false
bridge_protocol_version mqttv311
topic sensors/# out 2 "" plant7/
topic commands/# in 1 "" plant7/
`;
    await writeFile(join(included, 'cloud.conf'), bridge);
    const { settings, note } = await importBridges(join(directory, 'mosquitto.conf'));
    const file = join(directory, 'robust-server.toml');
    await writeFile(file, settings);
    const { config } = loadConfig({ file });
    expect(config.bridges).toMatchObject({
      cloud: {
        url: ['mqtts://mqtt.example:8883'],
        ca: '/etc/ssl/ca.pem',
        client_id: 'plant7',
        keep_alive_seconds: 30,
        notify: true,
        notify_topic: 'plant7/link',
        retain: false,
        protocol_version: '3.1.1',
        out: [`sensors/# -> plant7/sensors/\${1}`],
        in: [`plant7/commands/# -> commands/\${1}`],
      },
    });
    expect(settings).not.toContain('secret');
    expect(note).toBe('3 lines need review: see the comments');
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
});
