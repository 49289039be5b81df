// A program that embeds the broker. embedded.ts bundles it, and passes the options of createBroker() as JSON.

import { randomBytes } from 'node:crypto';
import { type CreateBrokerOptions, createBroker, hashPassword } from '@robustmq/mqtt-broker';
import type { Login } from './client.js';

export interface EmbeddingOptions extends CreateBrokerOptions {
  readonly logins?: readonly Login[];
}

const { logins = [], ...options }: EmbeddingOptions = JSON.parse(process.env['BROKER_OPTIONS'] ?? '');
const users: Record<string, string> = {};
for (const { username, password } of logins) users[username] = await hashPassword(password, randomBytes(16));
const broker = await createBroker({ ...options, auth: { ...options.auth, users } });
process.once('SIGTERM', () => void broker.close());
process.stdout.write(`${JSON.stringify({ msg: 'ready' })}\n`);
