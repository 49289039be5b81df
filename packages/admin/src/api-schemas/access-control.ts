// Users, access rules and bans.

import * as z from 'zod';
import { listOf, nodeId, Preview, Result, Role, timestamp, unreachableNodes } from './common-fields.js';

const revision = z
  .number()
  .describe('Changes whenever the item is written. To change only this revision, send it in quotes as `If-Match`.');

export const User = z.object({
  username: z.string(),
  role: Role.optional().describe('The role in the dashboard and the API. Without one, the user has only MQTT access.'),
  scramStatus: z
    .enum(['enabled', 'disabled', 'enabledAfterNextLogin'])
    .describe('Whether the user can log in with SCRAM-SHA-256.'),
  hasPassword: z.boolean().describe('False for a user that only gives claims to the name of a certificate.'),
  claims: z.record(z.string(), z.string()).describe('The values that access rules and quotas use as `claim.NAME`.'),
  revision,
});
export type User = z.infer<typeof User>;

export const UserList = listOf(User).describe('Sorted by name.');
export type UserList = z.infer<typeof UserList>;

export const RuleSet = z.object({
  name: z.string().describe('Rule sets are evaluated in name order.'),
  rules: z.array(z.string()).describe('In evaluation order. The first matching rule applies.'),
  revision,
});
export type RuleSet = z.infer<typeof RuleSet>;

export const RuleSetList = listOf(RuleSet).extend({
  rulesFromConfigFile: z.array(z.string()).describe('The rules from the configuration, which are evaluated first.'),
  decisionIfNoRuleMatches: z.enum(['allow', 'deny']).describe('The decision if no rule matches.'),
  deniesOnceAnyRuleExists: z
    .boolean()
    .describe(
      'There are no rules, and the first one will change `decisionIfNoRuleMatches` to `deny` (mqtt.acl.default).',
    ),
});
export type RuleSetList = z.infer<typeof RuleSetList>;

export const PermissionChange = z.object({
  clientId: z.string(),
  username: z.string().optional(),
  nodeId,
  change: z.enum(['lost', 'gained']),
  action: z.enum(['publish', 'subscribe']),
  topic: z.string().describe('A topic name or filter.'),
  message: z.string(),
});
export type PermissionChange = z.infer<typeof PermissionChange>;

export const RuleSetPreview = Preview.extend({
  permissionChanges: z
    .array(PermissionChange)
    .describe(
      'For clients that are connected, have a session, or were denied in the last hour. Up to 100 lost permissions, followed by up to 100 gained permissions.',
    ),
  omittedChangeCount: z.number().describe('The number of changes that are not listed.'),
  unreachableNodes,
});
export type RuleSetPreview = z.infer<typeof RuleSetPreview>;

export const Ban = z.object({
  kind: z.enum(['client', 'user', 'address']),
  value: z.string().describe('A client id, a user name, or an address or network such as 10.0.0.0/8.'),
  reason: z.string(),
  expiresAt: timestamp.optional().describe('Absent if the ban is permanent.'),
});
export type Ban = z.infer<typeof Ban>;

export const BanList = listOf(Ban);
export type BanList = z.infer<typeof BanList>;

const replaced = z.boolean().describe('Whether an existing one was replaced. A POST then answers 200 instead of 201.');

export const CreatedBan = Result.extend({ ...Ban.shape, replaced });

const credentials = z.object({
  username: z.string(),
  password: z.string().describe('The generated password, with 128 random bits. It cannot be shown again.'),
});

export const GeneratedPassword = Result.extend(credentials.shape);

export const UserBatch = Result.extend({ credentials: z.array(credentials).describe('In the order of the request.') });

const apiTokens = z
  .array(z.string())
  .describe('The unexpired API tokens that the user created, directly or with one of these tokens.');

export const DeletedUser = Result.extend({ connectionsClosed: z.boolean(), apiTokens, tokensRevoked: z.boolean() });
