// The headings of --help and the command reference.

import type { Section } from '../cli-parser/help-sections.js';
import type { App } from './server-app-interface.js';

const SERVER = {
  title: 'Run the server',
  words: ['start', 'status', 'stop', 'dashboard', 'config', 'reload', 'import'],
};
const ACCESS = { title: 'Control access', words: ['users', 'acl', 'bans', 'tokens', 'audit'] };
const MESSAGES = {
  title: 'Work with messages and clients',
  words: ['publish', 'subscribe', 'clients', 'topics', 'retained', 'bridges', 'kafka'],
};
const DIAGNOSIS = { title: 'Troubleshoot', words: ['why', 'events', 'trace', 'silent', 'losses'] };
const CLUSTER = { title: 'Manage the cluster', words: ['members', 'meta', 'brokers', 'journal'] };
const RECOVERY = { title: 'Back up and recover', words: ['backup', 'restore', 'repair', 'recover'] };

/** Returns the most used tasks first. A program without a broker is mostly used to manage the cluster. */
export function sectionsOf({ fixed }: Pick<App, 'fixed'>): readonly Section[] {
  const roles = fixed?.['roles'];
  return Array.isArray(roles) && !roles.includes('broker')
    ? [SERVER, CLUSTER, RECOVERY, ACCESS, MESSAGES, DIAGNOSIS]
    : [SERVER, ACCESS, MESSAGES, DIAGNOSIS, CLUSTER, RECOVERY];
}
