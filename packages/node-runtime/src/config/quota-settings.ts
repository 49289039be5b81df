// The `quotas.NAME` settings. The broker validates the names, the patterns and the claims.

import { KiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { setting } from './setting-declaration.js';

const limit = (low: number, description: string) =>
  setting(z.int().min(low).optional(), { description, defaultText: 'no limit' });

const quota = z.strictObject({
  users: setting(
    z.array(z.string()).prefault(['*']),
    'The verified user names to which the quota applies. * matches any text, and "" anonymous clients. Every quota that selects a client applies. See docs/teams.md.',
  ),
  except: setting(z.array(z.string()).prefault([]), 'The users to which the quota does not apply, in the same form.'),
  per: setting(
    z
      .string()
      .regex(/^(user|client|all|claim\..+)$/, 'must be user, client, all, or claim.NAME')
      .prefault('user'),
    'Who shares an account, to which the limits apply on each broker. user: the clients of a user. client: one client id. all: all selected clients. claim.NAME: the logins with one value of that claim.',
  ),
  messages_per_second: limit(
    1,
    'The messages that an account may publish per second. Further ones are delayed. A message counts once more for every 20 connected subscribers.',
  ),
  bytes_per_second: limit(
    KiB,
    'The bytes of messages that an account may publish per second. Further ones are delayed.',
  ),
  stored_per_day_bytes: limit(
    KiB,
    'The stored, retained and delayed messages that an account may publish per day, in bytes. Further ones are refused. Delivery frees nothing.',
  ),
  max_connections: limit(1, 'The connected clients of an account. A client can always replace its own connection.'),
  max_sessions: limit(1, 'The persistent sessions of an account. A client can always resume its session.'),
});

export const quotas = z
  .record(
    z.string(),
    quota.refine(
      (table) => Object.values(table).some((value) => typeof value === 'number'),
      'has no limit: set messages_per_second, bytes_per_second, stored_per_day, max_connections or max_sessions',
    ),
  )
  .prefault({});
