// GET, POST, DELETE of /users, /rules and /bans, and GET /changes.

import * as z from 'zod';
import { atMs, missing, Role } from './fields.js';

/** A name in the metadata. The store validates its format. */
const name = z.string().min(1).max(1024);

export const User = z.object({
  name: z.string(),
  role: Role.optional().describe('What the user may do in the dashboard. Without it the user logs in over MQTT only.'),
});
export type User = z.infer<typeof User>;

export const Users = z.object({ items: z.array(User).describe('By name.') });
export type Users = z.infer<typeof Users>;

/** `POST /users`: adds or updates a user. */
export const SetUser = z.strictObject({
  name,
  password: z.string().min(1).max(1024).optional().describe('Needed for a new user. Without it the password stays.'),
  role: z
    .union([Role, z.literal('none')])
    .optional()
    .describe('Without it the role stays.'),
});
export type SetUser = z.infer<typeof SetUser>;

export const Named = z.strictObject({ name });

export const RemoveUser = z.strictObject({
  name,
  connections: z.enum(['close', 'keep']).optional().describe('`keep` leaves open connections of the user open.'),
});

export const RuleSet = z.object({
  name: z.string().describe('Rule sets count in the order of their names.'),
  rules: z.array(z.string()).describe('In their order: the first rule that fits decides.'),
});
export type RuleSet = z.infer<typeof RuleSet>;

const warnings = z
  .array(z.string())
  .optional()
  .describe(
    'A sentence for each access rule that is ambiguous or never applies, or for a user or ban that may not have the intended effect. `say` ends with the first.',
  );

export const Rules = z.object({
  configured: z.array(z.string()).describe('The rules of the configuration, which come before all others.'),
  items: z.array(RuleSet),
  otherwise: z.enum(['allow', 'deny']).describe('What holds where no rule fits.'),
});
export type Rules = z.infer<typeof Rules>;

/** `POST /rules`: adds or replaces the named rule set. */
export const SetRules = z.strictObject({ name, rules: z.array(z.string().max(65_535)).max(10_000) });
export type SetRules = z.infer<typeof SetRules>;

/** `POST /rules/try`: a dry run of `POST /rules`, or of `DELETE /rules` if no rules are given. */
export const TriedRules = z.object({
  say: z.string().describe('How many rights clients would lose and gain, in a sentence.'),
  items: z
    .array(
      z.object({
        client: z.string(),
        user: z.string().optional(),
        node: z.number().describe('The id of the node that has its connection or its session.'),
        change: z.enum(['lost', 'gained']),
        does: z.enum(['publish', 'subscribe']),
        topic: z.string().describe('A topic, or a filter.'),
        say: z.string().describe('The change in a sentence.'),
      }),
    )
    .describe(
      'Of clients that are connected or have a session, and of what was refused in the last hour. Losses come first, 100 at most, then as many gains.',
    ),
  more: z.number().describe('Changes beyond those.'),
  warnings,
  missing,
});
export type TriedRules = z.infer<typeof TriedRules>;

export const BanKind = z.enum(['client', 'user', 'address']);
export type BanKind = z.infer<typeof BanKind>;

export const Ban = z.object({
  kind: BanKind,
  value: z.string().describe('A client id, a user name, or an address or network such as 10.0.0.0/8.'),
  untilMs: atMs.optional().describe('Without it the ban is for good.'),
  reason: z.string(),
});
export type Ban = z.infer<typeof Ban>;

export const Bans = z.object({ items: z.array(Ban) });
export type Bans = z.infer<typeof Bans>;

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
    .describe('How long, in milliseconds. Without it: for good.'),
  reason: z.string().max(1000).default('banned by an operator'),
});
export type AddBan = z.input<typeof AddBan>;

export const BanQuery = z.strictObject({ kind: BanKind, value: name });

export const Change = z.object({
  atMs,
  who: z.string().describe('A user of the dashboard, or the program that a command belongs to.'),
  from: z.string().describe('The address of the browser, or the machine where the command was typed.'),
  what: z.string().describe('What was changed, as a sentence without a subject: "removed the user ann".'),
});
export type Change = z.infer<typeof Change>;

export const Changes = z.object({ items: z.array(Change).describe('The newest first, 200 at most.') });
export type Changes = z.infer<typeof Changes>;

/** The response of every mutating route. */
export const Done = z.object({ say: z.string().describe('What was done, in a sentence.'), warnings });
export type Done = z.infer<typeof Done>;
