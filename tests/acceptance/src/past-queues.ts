// Populates a data directory with a declared queue that has no member, a discard record and a generated password.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClientProgram } from './client.js';
import type { Deployment } from './deployment.js';
import { JOBS } from './past.js';

export const GENERATED = { username: 'pump', file: 'generated-password' };

export async function leaveQueues(deployment: Deployment, [client]: readonly ClientProgram[]): Promise<void> {
  if (!client) throw new Error('no client program is installed');
  const { broker, root } = deployment;
  const password = (await deployment.command(['users', 'add', GENERATED.username, '--generate'])).trim();
  await writeFile(join(root, GENERATED.file), password);
  const login = { username: GENERATED.username, password };
  const options = ['--filter', 'jobs/#', '--max-deliveries', 'off', '--retry-delay', 'off'];
  for (const name of ['kept', 'deleted']) await deployment.command(['queues', 'add', name, ...options]);
  await client.publish(broker, { topic: 'jobs/1', payloads: JOBS, login });
  await deployment.command(['queues', 'delete', 'deleted']);
}
