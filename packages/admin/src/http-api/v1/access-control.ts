// Users, access rules, bans, the audit log and the reload.

import * as z from 'zod';
import {
  AddBan,
  BanQuery,
  Bans,
  type Change,
  Changes,
  Done,
  Named,
  Reloaded,
  RemoveUser,
  Rules,
  SetRules,
  SetUser,
  TriedRules,
  Users,
} from '../../api-schemas/index.js';
import { ALL_ITEMS } from '../../api-schemas/v2/common-fields.js';
import type { AuditEntry, Result, RuleSetPreview } from '../../api-schemas/v2/index.js';
import { deleteRuleSet, listRuleSets, setRuleSet } from '../../operations/access-rules.js';
import { listAuditEntries } from '../../operations/audit-entries.js';
import { createBan, deleteBan, listBans } from '../../operations/bans.js';
import { reloadConfiguration } from '../../operations/node-lifecycle.js';
import { OperationError } from '../../operations/operation-error.js';
import { deleteUser, listUsers, setUser } from '../../operations/users.js';
import { toMissing, toMs, v1Route } from './adapter.js';

const nothing = z.strictObject({});
const CHANGES_SHOWN = 200;

const toDone = ({ message, warnings }: Result): Done =>
  warnings?.length ? { say: `${message} Warning: ${warnings[0]}.`, warnings } : { say: message };

const isNotFound = (error: unknown): error is OperationError =>
  error instanceof OperationError && error.code === 'NOT_FOUND';

/** Removing a rule set or a ban that does not exist succeeds. */
function ignoreNotFound(error: unknown): Result {
  if (isNotFound(error)) return { message: error.message };
  throw error;
}

function explainNoUser(error: unknown): never {
  if (!isNotFound(error)) throw error;
  const fields = [{ field: 'name', message: 'no such user' }];
  throw new OperationError(error.code, error.message, { hint: 'Specify a password to add the user.', fields });
}

export const toV1Change = ({ createdAt, user, sourceHost, message }: AuditEntry): Change => ({
  who: user,
  from: sourceHost,
  what: message,
  atMs: Date.parse(createdAt),
});

export const toV1TriedRules = (preview: RuleSetPreview): TriedRules => ({
  ...toDone(preview),
  items: preview.permissionChanges.map(({ clientId, username, nodeId, change, action, topic, message }) => ({
    client: clientId,
    user: username,
    node: nodeId,
    change,
    does: action,
    topic,
    say: message,
  })),
  more: preview.omittedChangeCount,
  missing: toMissing(preview.unreachableNodes),
});

export const accessControlRoutes = [
  v1Route({
    method: 'GET',
    path: '/users',
    role: 'admin',
    summary: 'Lists users',
    input: nothing,
    output: Users,
    handle: async (_, { run }) => ({
      items: (await run(listUsers, ALL_ITEMS)).items.map(({ username, role }) => ({ name: username, role })),
    }),
  }),
  v1Route({
    method: 'POST',
    path: '/users',
    role: 'admin',
    summary: 'Adds or updates a user',
    input: SetUser,
    output: Done,
    fieldNames: { username: 'name' },
    handle: ({ name, password, role }, { run }) =>
      run(setUser, { username: name, password, role }).then(toDone, explainNoUser),
  }),
  v1Route({
    method: 'DELETE',
    path: '/users',
    role: 'admin',
    summary: 'Removes a user and closes its connections',
    input: RemoveUser,
    output: Done,
    handle: ({ name, connections }, { run }) =>
      run(deleteUser, { username: name, keepConnections: connections === 'keep' }).then(toDone, explainNoUser),
  }),
  v1Route({
    method: 'GET',
    path: '/changes',
    role: 'admin',
    summary: 'Lists the audit log',
    input: nothing,
    output: Changes,
    handle: async (_, { run }) => ({
      items: (await run(listAuditEntries, { limit: CHANGES_SHOWN, includePublishes: false })).items.map(toV1Change),
    }),
  }),
  v1Route({
    method: 'GET',
    path: '/rules',
    role: 'admin',
    summary: 'Lists access rules in evaluation order',
    input: nothing,
    output: Rules,
    handle: async (_, { run }) => {
      const list = await run(listRuleSets, ALL_ITEMS);
      return {
        configured: list.rulesFromConfigFile,
        items: list.items,
        otherwise: list.decisionIfNoRuleMatches,
        isOpenUntilFirstRule: list.deniesOnceAnyRuleExists || undefined,
      };
    },
  }),
  v1Route({
    method: 'POST',
    path: '/rules',
    role: 'admin',
    summary: 'Adds or replaces a set of access rules',
    input: SetRules,
    output: Done,
    handle: (set, { run }) => run(setRuleSet, set).then(toDone),
  }),
  v1Route({
    method: 'POST',
    path: '/rules/try',
    role: 'admin',
    summary: 'Previews which clients a rule change would deny or allow',
    input: SetRules,
    output: TriedRules,
    handle: (set, { preview }) => preview(setRuleSet, set).then(toV1TriedRules),
  }),
  v1Route({
    method: 'DELETE',
    path: '/rules',
    role: 'admin',
    summary: 'Removes a set of access rules',
    input: Named,
    output: Done,
    handle: (set, { run }) => run(deleteRuleSet, set).catch(ignoreNotFound).then(toDone),
  }),
  v1Route({
    method: 'GET',
    path: '/bans',
    role: 'operate',
    summary: 'Lists bans',
    input: nothing,
    output: Bans,
    handle: async (_, { run }) => ({
      items: (await run(listBans, ALL_ITEMS)).items.map(({ expiresAt, ...ban }) => ({
        ...ban,
        untilMs: toMs(expiresAt),
      })),
    }),
  }),
  v1Route({
    method: 'POST',
    path: '/bans',
    role: 'operate',
    summary: 'Bans clients, users or addresses',
    input: AddBan,
    output: Done,
    handle: ({ forMs, ...ban }, { run }) =>
      run(createBan, { ...ban, durationSeconds: forMs && forMs / 1000 }).then(toDone),
  }),
  v1Route({
    method: 'DELETE',
    path: '/bans',
    role: 'operate',
    summary: 'Removes a ban',
    input: BanQuery,
    output: Done,
    handle: (ban, { run }) => run(deleteBan, ban).catch(ignoreNotFound).then(toDone),
  }),
  v1Route({
    method: 'POST',
    path: '/reload',
    role: 'admin',
    summary: 'Reloads the configuration of this node',
    input: nothing,
    output: Reloaded,
    handle: async (_, { run }) => {
      const { applied, pending, restartRequired, message } = await run(reloadConfiguration, {});
      return { applied, pending, waiting: restartRequired, say: message };
    },
  }),
];
