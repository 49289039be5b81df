// Users, access rules, bans, the audit log and the reload.

import * as v1 from '../../api-schemas/index.js';
import { ALL_ITEMS } from '../../api-schemas/v2/common-fields.js';
import type { AuditEntry, Result, RuleSetPreview } from '../../api-schemas/v2/index.js';
import { deleteRuleSet, listRuleSets, setRuleSet } from '../../operations/access-rules.js';
import { listAuditEntries } from '../../operations/audit-entries.js';
import { createBan, deleteBan, listBans } from '../../operations/bans.js';
import { OperationError } from '../../operations/operation-error.js';
import { reloadConfiguration } from '../../operations/reload-configuration.js';
import { deleteUser, listUsers, setUser } from '../../operations/users.js';
import { toDone, toMissing, toMs, v1Change, v1Route } from './adapter.js';

const CHANGES_SHOWN = 200;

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

export const toV1Change = ({ createdAt, user, sourceHost, message }: AuditEntry): v1.Change => ({
  who: user,
  from: sourceHost,
  what: message,
  atMs: Date.parse(createdAt),
});

export const toV1TriedRules = (preview: RuleSetPreview): v1.TriedRules => ({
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
  v1Route('GET /users', listUsers, {
    output: v1.Users,
    handle: async (_, run) => ({
      items: (await run(ALL_ITEMS)).items.map(({ username, role }) => ({ name: username, role })),
    }),
  }),
  v1Route('POST /users', setUser, {
    input: v1.SetUser,
    output: v1.Done,
    fieldNames: { username: 'name' },
    handle: ({ name, password, role }, run) => run({ username: name, password, role }).then(toDone, explainNoUser),
  }),
  v1Change('DELETE /users', deleteUser, v1.RemoveUser, ({ name, connections }, run) =>
    run({ username: name, keepConnections: connections === 'keep' }).catch(explainNoUser),
  ),
  v1Route('GET /changes', listAuditEntries, {
    output: v1.Changes,
    handle: async (_, run) => ({
      items: (await run({ limit: CHANGES_SHOWN, includePublishes: false })).items.map(toV1Change),
    }),
  }),
  v1Route('GET /rules', listRuleSets, {
    output: v1.Rules,
    handle: async (_, run) => {
      const list = await run(ALL_ITEMS);
      return {
        configured: list.rulesFromConfigFile,
        items: list.items,
        otherwise: list.decisionIfNoRuleMatches,
        isOpenUntilFirstRule: list.deniesOnceAnyRuleExists || undefined,
      };
    },
  }),
  v1Change('POST /rules', setRuleSet, v1.SetRules, (set, run) => run(set)),
  v1Route('POST /rules/try', setRuleSet, {
    summary: 'Previews which clients a rule change would deny or allow',
    input: v1.SetRules,
    output: v1.TriedRules,
    handle: (set, _, { preview }) => preview(setRuleSet, set).then(toV1TriedRules),
  }),
  v1Change('DELETE /rules', deleteRuleSet, v1.Named, (set, run) => run(set).catch(ignoreNotFound)),
  v1Route('GET /bans', listBans, {
    output: v1.Bans,
    handle: async (_, run) => ({
      items: (await run(ALL_ITEMS)).items.map(({ expiresAt, ...ban }) => ({
        ...ban,
        untilMs: toMs(expiresAt),
      })),
    }),
  }),
  v1Change('POST /bans', createBan, v1.AddBan, ({ forMs, ...ban }, run) =>
    run({ ...ban, durationSeconds: forMs && forMs / 1000 }),
  ),
  v1Change('DELETE /bans', deleteBan, v1.BanQuery, (ban, run) => run(ban).catch(ignoreNotFound)),
  v1Route('POST /reload', reloadConfiguration, {
    output: v1.Reloaded,
    handle: async (_, run) => {
      const { applied, pending, restartRequired, message } = await run({});
      return { applied, pending, waiting: restartRequired, say: message };
    },
  }),
];
