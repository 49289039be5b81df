// Populates a data directory with a session that has acknowledged only the second of three QoS 1 messages. A graceful
// shutdown saves their packet ids.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClientProgram } from './client.js';
import type { Deployment } from './deployment.js';
import { PacketClient } from './packet-client.js';
import { ANN } from './past.js';

export const IN_FLIGHT = { clientId: 'slow', topic: 'commands/slow', file: 'packet-ids.json' };

export async function leaveInFlight(deployment: Deployment, [client]: readonly ClientProgram[]): Promise<void> {
  if (!client) throw new Error('no client program is installed');
  const { clientId, topic, file } = IN_FLIGHT;
  await deployment.command(['users', 'add', ANN.username], `${ANN.password}\n`);
  const slow = await PacketClient.connect(deployment.broker, { clientId, ...ANN });
  slow.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] });
  await slow.next('suback');
  await client.publish(deployment.broker, { topic, payloads: ['first', 'second', 'third'], login: ANN });
  const nextId = async (): Promise<number> => (await slow.next('publish')).messageId ?? 0;
  const [first, second, third] = [await nextId(), await nextId(), await nextId()];
  slow.send({ cmd: 'puback', messageId: second });
  slow.send({ cmd: 'pingreq' });
  await slow.next('pingresp');
  await writeFile(join(deployment.root, file), JSON.stringify({ first, third }));
}
