// Populates a data directory with two revisions of a stored configuration, and a job that their queue keeps.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClientProgram } from './client.js';
import type { Deployment } from './deployment.js';
import { ANN } from './past.js';

const fileWith = (rules: readonly string[]): string => `# stored with its comment
journal.retention = "36500d"
mqtt.acl.rules = ${JSON.stringify(rules)}
queues.mail.filter = "mail/#"
quotas.devices.max_connections = 7
`;

export const REVISIONS = [fileWith(['allow all #']), fileWith(['allow all mail/#'])];

export async function leaveSettings(deployment: Deployment, [client]: readonly ClientProgram[]): Promise<void> {
  if (!client) throw new Error('no client program is installed');
  await deployment.command(['users', 'add', ANN.username], `${ANN.password}\n`);
  await deployment.command(['queues', 'add', 'mail', '--filter', 'mail/#']); // before the rules, so it needs no consumers
  const file = join(deployment.root, 'cluster.toml');
  for (const text of REVISIONS) {
    await writeFile(file, text);
    await deployment.command(['config', 'apply', file, '--yes']);
  }
  await client.publish(deployment.broker, { topic: 'mail/1', payloads: ['kept'], login: ANN });
}
