// A user with a read-only role may use MQTT only if an access rule allows it a topic.

import type { StoredUser } from '@robustmq/mqtt-broker/access';
import { isReadOnly } from '@robustmq/mqtt-broker/internal';
import type { Preview, Role } from '../api-schemas/index.js';
import { plural } from '../peer-queries/status-descriptions.js';
import { previewDeletion, withDeletion } from './message-deletion.js';
import type { Context } from './operation.js';

/** Adds the connections that a user's new role would close. */
export async function withNewRole(
  preview: Omit<Preview, 'dryRun'>,
  { user, role }: { readonly user: StoredUser | undefined; readonly role: Role | 'none' | undefined },
  context: Context<'metadata'> | Context<'cluster'>,
): Promise<Omit<Preview, 'dryRun'>> {
  if (user === undefined || role === 'none' || !isReadOnly(role) || isReadOnly(user.role)) return preview;
  if (!('cluster' in context)) return preview;
  const deletion = await previewDeletion({ change: 'read-only role', username: user.name }, context.cluster);
  if (!deletion.isLockedOut) return preview;
  const { connections = 0 } = deletion;
  const warning = `with the role ${role}, an MQTT client of ${user.name} is refused unless an access rule allows it a topic: add such a rule first, or give the role to another user`;
  const warned = { ...preview, warnings: [...(preview.warnings ?? []), warning] };
  // A new password or new claims close all connections, and their messages are already counted.
  if (connections === 0 || 'queuedMessages' in preview.wouldDelete) return warned;
  return withDeletion(
    {
      ...warned,
      message: `${preview.message} ${plural(connections, 'connection')} would be closed.`,
      wouldDelete: { ...preview.wouldDelete, connections },
    },
    { ...deletion, counts: { ...deletion.counts, subscriptions: 0 } },
    'A clean session ends with its connection.',
  );
}
