// The routes for users, access rules, bans and the audit log.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { AccessStore, BanStore } from '@robustmq/mqtt-broker/access';
import type { Config } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';
import {
  AddBan,
  BanQuery,
  Bans,
  Changes,
  Done,
  Named,
  RemoveUser,
  Rules,
  SetRules,
  SetUser,
  TriedRules,
  Users,
} from '../../api-schemas/index.js';
import { defaultDecision, defaultDecisionWarning } from '../../operations/acl-default-warning.js';
import type { AuditLog } from '../../operations/audit-log.js';
import {
  banAdded,
  banRemoved,
  passwordSet,
  roleSet,
  rulesRemoved,
  rulesSet,
  userRemoved,
} from '../../operations/audit-messages.js';
import { OperationError } from '../../operations/operation-error.js';
import { configuredUserWarning, firstUserWarning, nameWarning } from '../../operations/user-name-warnings.js';
import type { ClusterQueries } from '../../peer-queries/peer-query-fan-out.js';
import { describePermission, describePermissionChanges, plural } from '../../peer-queries/status-descriptions.js';
import { type ApiRoute, route } from './legacy-route.js';

const CHANGES_SHOWN = 200;

/** `POST /rules/try` lists at most this many lost permissions, and at most this many gained permissions. */
const TRIED_MAX = 100;

export interface AccessDeps {
  readonly cluster: ClusterQueries;
  readonly clock: Clock;
  /** Returns the current configuration. */
  readonly config: () => Pick<Config, 'mqtt'>;
  /** Errors: UNAVAILABLE until the metadata is available. */
  readonly meta: () => MetaClient;
  readonly changes: () => AuditLog;
}

export function accessRoutes(deps: AccessDeps): ApiRoute[] {
  return [...userRoutes(deps), ...ruleRoutes(deps), ...banRoutes(deps)];
}

const nothing = z.strictObject({});

function warned<Answer extends Done>(response: Answer, found: readonly (string | undefined)[]): Answer {
  const warnings = found.filter((warning) => warning !== undefined);
  return warnings.length === 0 ? response : { ...response, say: `${response.say} Warning: ${warnings[0]}.`, warnings };
}

function userRoutes({ meta, config, changes }: AccessDeps): ApiRoute[] {
  const store = (): AccessStore => new AccessStore(meta());
  return [
    route({
      method: 'GET',
      path: '/users',
      role: 'admin',
      about: 'Lists users',
      input: nothing,
      output: Users,
      answer: async () => {
        const users = await store().users();
        return { items: users.map(({ name, role }) => ({ name, ...(role && { role }) })) };
      },
    }),
    route({
      method: 'POST',
      path: '/users',
      role: 'admin',
      about: 'Adds or updates a user',
      input: SetUser,
      output: Done,
      changes: ({ name, password, role }) =>
        password === undefined && role !== undefined ? roleSet(name, role) : passwordSet(name, role),
      answer: async ({ name, password, role }) => {
        if (password !== undefined) {
          const firstUser = await firstUserWarning(config().mqtt, store());
          await asInput('name', store().setUser(name, password, { ...(role && { role }) }));
          const warnings = [await configuredUserWarning(config().mqtt.auth, name), nameWarning(name), firstUser];
          return warned({ say: `User ${name} saved on all nodes.` }, warnings);
        }
        if (role !== undefined && !(await store().setRole(name, role))) throw noUser(name);
        return { say: role === 'none' ? `${name} no longer has a role.` : `${name} has the role ${role}.` };
      },
    }),
    route({
      method: 'DELETE',
      path: '/users',
      role: 'admin',
      about: 'Removes a user and closes its connections',
      input: RemoveUser,
      output: Done,
      changes: ({ name }) => userRemoved(name),
      answer: async ({ name, connections = 'close' }) => {
        if ((await store().removeUser(name, { connections })) === 'unknown') throw noUser(name);
        const warning = await configuredUserWarning(config().mqtt.auth, name);
        if (warning !== undefined) return warned({ say: `${name} is removed from the metadata.` }, [warning]);
        const outcome = connections === 'keep' ? 'stay open' : 'are closed on all nodes';
        return { say: `User ${name} removed. Its connections ${outcome}.` };
      },
    }),
    route({
      method: 'GET',
      path: '/changes',
      role: 'admin',
      about: 'Lists the audit log',
      input: nothing,
      output: Changes,
      answer: async () => ({ items: [...(await changes().newest(CHANGES_SHOWN))] }),
    }),
  ];
}

const noUser = (name: string): OperationError =>
  new OperationError('INVALID_REQUEST', `User ${name} not found.`, {
    hint: 'Specify a password to add the user.',
    fields: [{ field: 'name', message: 'no such user' }],
  });

function ruleRoutes({ meta, config, cluster }: AccessDeps): ApiRoute[] {
  const store = (): AccessStore => new AccessStore(meta());
  /** To be called before the change. */
  const warningsOf = async (change: SetRules) => [
    defaultDecisionWarning(config().mqtt.acl, await store().rules(), change),
    ...(await store().ruleWarnings(config().mqtt.acl.rules, change)),
  ];
  return [
    route({
      method: 'GET',
      path: '/rules',
      role: 'admin',
      about: 'Lists access rules in evaluation order',
      input: nothing,
      output: Rules,
      answer: async () => {
        const { acl } = config().mqtt;
        const items = (await store().rules()).map(({ name, rules }) => ({ name, rules: [...rules] }));
        const otherwise = defaultDecision(acl, items);
        const isOpenUntilFirstRule = otherwise === 'allow' && acl.default === 'deny-with-rules';
        return { configured: [...acl.rules], items, otherwise, ...(isOpenUntilFirstRule && { isOpenUntilFirstRule }) };
      },
    }),
    route({
      method: 'POST',
      path: '/rules',
      role: 'admin',
      about: 'Adds or replaces a set of access rules',
      input: SetRules,
      output: Done,
      changes: ({ name, rules }) => rulesSet(name, rules),
      answer: async ({ name, rules }) => {
        const warnings = await warningsOf({ name, rules });
        await asInput('rules', store().setRules(name, rules));
        return warned({ say: `${name}: ${plural(rules.length, 'rule')} applied on all nodes.` }, warnings);
      },
    }),
    route({
      method: 'POST',
      path: '/rules/try',
      role: 'admin',
      about: 'Previews which clients a rule change would deny or allow',
      input: SetRules,
      output: TriedRules,
      answer: async ({ name, rules }) => {
        await asInput('rules', store().checkRules(name, rules));
        return warned(await tryRules(cluster, { name, rules }), await warningsOf({ name, rules }));
      },
    }),
    route({
      method: 'DELETE',
      path: '/rules',
      role: 'admin',
      about: 'Removes a set of access rules',
      input: Named,
      output: Done,
      changes: ({ name }) => rulesRemoved(name),
      answer: async ({ name }) => {
        const warnings = await warningsOf({ name, rules: [] });
        const outcome = await store().removeRules(name);
        return warned(
          { say: outcome === 'removed' ? `Rule set ${name} removed.` : `Rule set ${name} not found.` },
          warnings,
        );
      },
    }),
  ];
}

/** Evaluates the rules on every node against that node's clients. */
async function tryRules(cluster: ClusterQueries, given: SetRules): Promise<TriedRules> {
  const { answers, missing } = await cluster.query('try rules', { ...given, limit: TRIED_MAX });
  const named = (change: 'lost' | 'gained') =>
    answers.flatMap(({ node, [change]: changes }) =>
      changes.map((one) => {
        const { client, user, topic, action: does } = one;
        return { client, user, node, change, does, topic, say: describePermission(one) };
      }),
    );
  const [lost, gained] = [named('lost'), named('gained')];
  const items = [...lost.slice(0, TRIED_MAX), ...gained.slice(0, TRIED_MAX)];
  const beyond = answers.reduce((sum, response) => sum + response.more, 0);
  return {
    say: describePermissionChanges({ lost: lost.length, gained: gained.length, beyond }),
    items,
    more: lost.length + gained.length + beyond - items.length,
    missing: [...missing],
  };
}

function banRoutes({ meta, clock }: AccessDeps): ApiRoute[] {
  const store = (): BanStore => new BanStore(meta(), clock);
  return [
    route({
      method: 'GET',
      path: '/bans',
      role: 'operate',
      about: 'Lists bans',
      input: nothing,
      output: Bans,
      answer: async () => ({
        items: (await store().list()).map(({ kind, value, untilMs, reason }) => ({
          kind,
          value,
          reason,
          ...(untilMs !== undefined && { untilMs }),
        })),
      }),
    }),
    route({
      method: 'POST',
      path: '/bans',
      role: 'operate',
      about: 'Bans clients, users or addresses',
      input: AddBan,
      output: Done,
      changes: banAdded,
      answer: async ({ kind, value, forMs, reason }) => {
        const untilMs = forMs === undefined ? undefined : clock.wallTime() + forMs;
        await asInput('value', store().add({ kind, value, reason, untilMs }));
        const say = `The ${kind} ${value} is banned on all nodes. Matching clients are disconnected.`;
        return warned({ say }, [nameWarning(value)]);
      },
    }),
    route({
      method: 'DELETE',
      path: '/bans',
      role: 'operate',
      about: 'Removes a ban',
      input: BanQuery,
      output: Done,
      changes: banRemoved,
      answer: async (ban) => {
        const outcome = await store().remove(ban);
        return {
          say: `The ${ban.kind} ${ban.value} ${outcome === 'removed' ? 'may connect again' : 'was not banned'}.`,
        };
      },
    }),
  ];
}

/** Converts a store's validation error into INVALID_REQUEST. */
async function asInput(field: string, work: Promise<void>): Promise<void> {
  await work.catch((error: { readonly code?: unknown; readonly message?: unknown }) => {
    if (error.code !== 'INVALID_OPTION') throw error;
    const say = String(error.message);
    throw new OperationError('INVALID_REQUEST', say, { fields: [{ field, message: say }] });
  });
}
