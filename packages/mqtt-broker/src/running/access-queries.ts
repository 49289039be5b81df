// What the access rules allow, and what a change of them would do. Nothing here changes the broker.

import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import type { AclDefault } from '../access/acl.js';
import { claimsIn } from '../access/acl-rule.js';
import { defeatedDenials, storedRuleWarnings } from '../access/acl-rule-warnings.js';
import type { LoginClaims, PreviousRules } from '../access/auth-options.js';
import type { Access } from '../access/auth-setup.js';
import { type ClientIdentity, OFFLINE_CLIENT } from '../access/authorizer.js';
import { identityOf } from '../access/policy-permissions.js';
import type { Awaited } from '../access/provisional-denials.js';
import { checkClient } from '../api/in-process/broker-arguments.js';
import { type DryRunRequest, type DryRunResult, dryRunRequest } from '../connection/authorization-dry-run.js';
import type { PermissionChanges } from '../operations/admin/acl-change-preview.js';
import type { EngineQueries } from '../operations/admin/engine-queries.js';
import type { PreviewedDeletion } from '../operations/backlog/deletion-preview.js';
import { bridgedTopicOf, originalTopicOf } from '../protocol/dead-letter-format.js';
import { check, checkStrings } from '../protocol/errors.js';
import type { QueueOptions } from '../sessions/routing/share-group-policy.js';
import type { ClientConnections } from './client-connections.js';

/** Without `name`, `rules` replace the configured rules. */
interface RuleChange {
  readonly name?: string | undefined;
  readonly rules: readonly string[];
  readonly default?: AclDefault | undefined;
  readonly previous?: PreviousRules | undefined;
  readonly claims?: LoginClaims | undefined;
}

interface AccessQueriesDeps {
  readonly connections: ClientConnections;
  readonly access: Access;
  readonly admin: EngineQueries;
  readonly calls: PendingCalls;
}

export class AccessQueries {
  readonly #connections: ClientConnections;
  readonly #access: Access;
  readonly #admin: EngineQueries;
  readonly #calls: PendingCalls;

  constructor({ connections, access, admin, calls }: AccessQueriesDeps) {
    this.#connections = connections;
    this.#access = access;
    this.#admin = admin;
    this.#calls = calls;
  }

  async checkAccess(request: DryRunRequest): Promise<DryRunResult> {
    checkClient('request', request);
    const isOfHook = 'claimedName' in request; // the client that a hook receives has further fields
    if (!isOfHook) check.known('checkAccess()', request, ['clientId', 'username', 'action', 'topic']);
    check.oneOf('request.action', request.action, ['publish', 'subscribe']);
    check.string('request.topic', request.topic);
    const identity = this.#admin.identityOf(request.clientId);
    const known = identity?.username === request.username ? identity : undefined;
    const result = await this.#calls.track(dryRunRequest(this.#connections.deps, request, known?.loginPermissions));
    return this.#access.hasLoginPermissions ? { ...result, login: known ? 'known' : 'unknown' } : result;
  }

  /**
   * Previews a rule change: reports which clients would gain or lose a permission. `rules` stands in for the rule set
   * that is stored under `name` in the metadata. An empty list previews deleting that set. `limit` bounds the listed
   * changes. Errors: INVALID_ARGUMENT, INVALID_OPTION.
   */
  async compareRules(
    ruleSet: { readonly name: string; readonly rules: readonly string[] },
    limit = 100,
  ): Promise<PermissionChanges> {
    const { name, rules } = check.object('ruleSet', ruleSet);
    check.string('name', name);
    checkStrings('rules', rules);
    if (limit !== Number.POSITIVE_INFINITY) check.integer('limit', limit);
    return await this.previewPermissions({ name, rules }, limit);
  }

  async previewPermissions(change: RuleChange, limit: number): Promise<PermissionChanges> {
    const compared = this.#compare(change);
    return compared ? await this.#admin.comparePermissions({ ...compared, limit }) : { lost: [], gained: [], more: 0 };
  }

  /** Counts the messages that a rule change would delete. */
  async previewRules(
    name: string | undefined,
    rules: readonly string[],
    others?: Omit<RuleChange, 'name' | 'rules'>,
  ): Promise<PreviewedDeletion | undefined> {
    const compared = this.#compare({ ...others, name, rules });
    return compared && (await this.#admin.deletionPreview.ofRules(compared));
  }

  /** Returns the ids of the connected clients that a change would deny provisionally, by what they await. */
  async previewDisconnects(
    change: RuleChange,
    queues: Readonly<Record<string, QueueOptions>>,
  ): Promise<Record<Awaited, Set<string>>> {
    const found = { restart: new Set<string>(), login: new Set<string>() };
    const compared = this.#compare(change);
    if (compared === undefined) return found;
    const { acl, provisional } = compared.after;
    acl.consumers = new Map(acl.consumers);
    for (const [name, { consumers }] of Object.entries(queues)) if (consumers) acl.consumers.set(name, consumers);
    const onProvisional = ({ clientId, peer }: ClientIdentity, awaited: Awaited | undefined): void => {
      if (awaited !== undefined && peer !== OFFLINE_CLIENT.peer) found[awaited].add(clientId);
    };
    await this.#admin.comparePermissions({ ...compared, changed: [], limit: 0, onProvisional });
    for (const reader of this.#connections.readers)
      for (const filter of reader.topicFilters) onProvisional(reader, provisional.ofSubscription(reader, filter));
    return found;
  }

  #compare({ name, rules, default: byDefault, previous, claims }: RuleChange) {
    const { permissions: before } = this.#connections.deps;
    const { acl, changed } = this.#access.rulesWith(name, rules, byDefault, previous);
    return before && { before, after: before.under(acl, changed, claims && this.#access.newClaims?.(claims)), changed };
  }

  /** Returns the warnings that would involve the named set with these rules. Errors: INVALID_OPTION. */
  async previewRuleWarnings(
    name: string,
    rules: readonly string[],
  ): Promise<{ warnings: string[]; defeated: string[]; unknownClaims: string[] }> {
    const table = this.#access.rulesWith(name, rules).acl.rules;
    const used = table.rulesOf(name).flatMap(claimsIn);
    const unknownClaims = used.filter((claim) => !this.#access.claims?.includes(claim));
    const { clock } = this.#connections.deps;
    const defeated = await defeatedDenials(table, name, clock);
    return { warnings: await storedRuleWarnings(table, name, clock), defeated, unknownClaims };
  }

  /** Returns why the access rules do not let a user read a topic, if that is so. */
  whyUnreadable(username: string, topicName: string): string | undefined {
    return this.#access.acl.whyDenied(identityOf({ clientId: '', username }), 'subscribe', topicName);
  }

  /** Returns false for the topic of a dead letter whose original topic the user may not read. */
  mayReadOriginal(username: string, topicName: string): boolean {
    const original = originalTopicOf(topicName) ?? bridgedTopicOf(topicName);
    return original === undefined || this.whyUnreadable(username, original) === undefined;
  }
}
