// GET, POST, DELETE of /users, /rules and /bans, and GET /changes.

import * as z from 'zod';
import { atMs, missing, Role } from './common-fields.js';

/** A name in the metadata. The store validates its format. */
const name = z.string().min(1).max(1024);

export const User = z.object({
  name: z.string(),
  role: Role.optional().describe('The dashboard role. A user without a role can authenticate only over MQTT.'),
});

export const Users = z.object({ items: z.array(User).describe('Sorted by name.') });

/** `POST /users`: adds or updates a user. */
export const SetUser = z.strictObject({
  name,
  password: z
    .string()
    .min(1)
    .max(1024)
    .optional()
    .describe('Required for a new user. If omitted, the password is unchanged.'),
  role: z
    .union([Role, z.literal('none')])
    .optional()
    .describe('If omitted, the role is unchanged.'),
});

export const Named = z.strictObject({ name });

export const RemoveUser = z.strictObject({
  name,
  connections: z.enum(['close', 'keep']).optional().describe('`keep` does not close the connections of the user.'),
});

export const RuleSet = z.object({
  name: z.string().describe('Rule sets are evaluated in name order.'),
  rules: z.array(z.string()).describe('In evaluation order. The first matching rule applies.'),
});

const warnings = z
  .array(z.string())
  .optional()
  .describe(
    'One warning for each access rule that is ambiguous or never applies, or for a user or ban that may not have the intended effect. `say` ends with the first warning.',
  );

export const Rules = z.object({
  configured: z.array(z.string()).describe('The rules from the configuration, which are evaluated first.'),
  items: z.array(RuleSet),
  otherwise: z.enum(['allow', 'deny']).describe('The decision if no rule matches.'),
  isOpenUntilFirstRule: z
    .boolean()
    .optional()
    .describe('There are no rules, and the first rule will change `otherwise` to `deny` (mqtt.acl.default).'),
});

/** `POST /rules`: adds or replaces the named rule set. */
export const SetRules = z.strictObject({ name, rules: z.array(z.string().max(65_535)).max(10_000) });

/** `POST /rules/try`: a dry run of `POST /rules`, or of `DELETE /rules` if no rules are given. */
export const TriedRules = z.object({
  say: z.string().describe('A summary of the permissions that clients would lose and gain.'),
  items: z
    .array(
      z.object({
        client: z.string(),
        user: z.string().optional(),
        node: z.number().describe('The id of the node that owns the connection or session.'),
        change: z.enum(['lost', 'gained']),
        does: z.enum(['publish', 'subscribe']),
        topic: z.string().describe('A topic name or filter.'),
        say: z.string().describe('A description of the change.'),
      }),
    )
    .describe(
      'Changes for clients that are connected, have a session, or were denied in the last hour. Up to 100 lost permissions, followed by up to 100 gained permissions.',
    ),
  more: z.number().describe('The number of changes that are not listed.'),
  warnings,
  missing,
});
export type TriedRules = z.infer<typeof TriedRules>;

export const BanKind = z.enum(['client', 'user', 'address']);

export const Ban = z.object({
  kind: BanKind,
  value: z.string().describe('A client id, a user name, or an address or network such as 10.0.0.0/8.'),
  untilMs: atMs.optional().describe('Absent if the ban is permanent.'),
  reason: z.string(),
});

export const Bans = z.object({ items: z.array(Ban) });

/** A hundred years. */
const YEARS_MS_MAX = 100 * 365 * 86_400_000;

/** `POST /bans`: adds a ban and disconnects the matching clients immediately. */
export const AddBan = z.strictObject({
  kind: BanKind,
  value: name,
  forMs: z
    .number()
    .positive()
    .max(YEARS_MS_MAX)
    .optional()
    .describe('The duration in milliseconds. If omitted, the ban is permanent.'),
  reason: z.string().max(1000).default('banned by an operator'),
});

export const BanQuery = z.strictObject({ kind: BanKind, value: name });

export const Change = z.object({
  atMs,
  who: z.string().describe('The dashboard user, or the program that ran the command.'),
  from: z.string().describe('The address of the browser, or the host on which the command ran.'),
  what: z.string().describe('A description of the change, without a subject: "removed the user ann".'),
});
export type Change = z.infer<typeof Change>;

export const Changes = z.object({ items: z.array(Change).describe('Newest first, up to 200.') });

/** The response of every mutating route. */
export const Done = z.object({ say: z.string().describe('A description of the result.'), warnings });
export type Done = z.infer<typeof Done>;
