// What the access rules allow, and what a change of them would do. Nothing here changes the broker.

import type { PendingCalls } from '@robustmq/stdx/pending-calls';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { Access } from '../access/access.js';
import { claimsIn, DENY_ALL } from '../access/acl-rule.js';
import { defeatedDenials, storedRuleWarnings } from '../access/acl-rule-warnings.js';
import type { AuthOptions } from '../access/auth-options.js';
import type { ClientIdentity } from '../access/authorizer.js';
import { identityOf, type PolicyPermissions } from '../access/policy-permissions.js';
import { type Claims, loginWith, mistypedClaimError } from '../access/user-claims.js';
import { checkClient } from '../api/in-process/broker-arguments.js';
import { type DryRunRequest, type DryRunResult, dryRunRequest } from '../connection/authorization-dry-run.js';
import type { PermissionChanges, PermissionComparison } from '../operations/admin/acl-change-preview.js';
import type { EngineQueries } from '../operations/admin/engine-queries.js';
import type { MessageCount } from '../operations/backlog/backlog-counter.js';
import type { RuleChange as PermissionsChange, PreviewedDeletion } from '../operations/backlog/deletion-preview.js';
import { bridgedTopicOf, originalTopicOf } from '../protocol/dead-letter-format.js';
import { check, checkStrings } from '../protocol/errors.js';
import type { ClientConnections } from './client-connections.js';

/** Without `name`, `rules` replace the configured rules. */
interface RuleChange {
  readonly name?: string | undefined;
  readonly rules: readonly string[];
  /** The other options that take effect with configured rules. Default: unchanged. */
  readonly auth?: AuthOptions | undefined;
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
    const { clientId, username } = request;
    const { loginPermissions } = this.#access.withCurrentClaims(known ?? identityOf({ clientId, username }));
    const result = await this.#calls.track(dryRunRequest(this.#connections.deps, request, loginPermissions));
    if (!this.#access.hasLoginPermissions && loginPermissions === undefined) return result;
    const isKnown = known ?? loginPermissions ?? (username && this.#access.isPasswordUser(username));
    return { ...result, login: isKnown ? 'known' : 'unknown' };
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

  previewPermissions(change: RuleChange, limit: number): Promise<PermissionChanges> {
    return this.#compare(change, async (compared) =>
      compared ? await this.#admin.comparePermissions({ ...compared, limit }) : { lost: [], gained: [], more: 0 },
    );
  }

  /** Counts the messages that a rule change would delete. */
  previewRules(
    name: string | undefined,
    rules: readonly string[],
    { auth }: Pick<RuleChange, 'auth'> = {},
  ): Promise<PreviewedDeletion | undefined> {
    return this.#compare(
      { name, rules, auth },
      async (compared) => compared && this.#admin.deletionPreview.ofRules(compared),
    );
  }

  /** Counts the messages that would be deleted if these users got other claims. */
  async previewClaims(users: ReadonlyMap<string, Claims>): Promise<PreviewedDeletion | undefined> {
    const change = this.#withClaims(users);
    return change && (await this.#admin.deletionPreview.ofRules(change));
  }

  /** @internal Counts the queued messages that these users could read only with the other claims. */
  async previewReadable(users: ReadonlyMap<string, Claims>): Promise<MessageCount | undefined> {
    const change = this.#withClaims(users);
    return change && (await this.#admin.deletionPreview.newlyReadable(change));
  }

  #withClaims(users: ReadonlyMap<string, Claims>): PermissionsChange | undefined {
    const { permissions: before } = this.#connections.deps;
    if (before === undefined) return undefined;
    const known = new WeakMap<ClientIdentity, ClientIdentity>();
    const next = (client: ClientIdentity): ClientIdentity => {
      const claims = users.get(client.username ?? '');
      if (claims === undefined) return this.#access.withCurrentClaims(client);
      const changed = known.get(client) ?? this.#access.withCurrentClaims(client, { login: loginWith(claims) });
      known.set(client, changed);
      return changed;
    };
    const due = before.under(before.acl);
    due.logins &&= { ...due.logins, withCurrentClaims: next };
    const after = {
      acl: before.acl,
      isUnpredictable: ({ username = '' }) => !users.has(username),
      mayPublish: (who, message) => due.mayPublish(who, message),
      mayRead: (client, topic) => before.mayRead(next(client), topic),
      maySubscribe: (client, filter, request) => before.maySubscribe(next(client), filter, request),
    } satisfies Partial<PolicyPermissions>;
    // Any rule may decide otherwise.
    return { before, after, changed: [DENY_ALL], disconnects: true };
  }

  /** Counts what a read-only role would close and delete. It bars each client to which no rule allows a topic. */
  async previewReadOnlyRole(username: string): Promise<PreviewedDeletion & { readonly isLockedOut: boolean }> {
    const isBarred = (client: ClientIdentity): boolean => !this.#access.acl.grantsAnythingTo(client);
    const deletion = await this.#admin.deletionPreview.ofDisconnect({ kind: 'user', value: username }, isBarred);
    const anyClient = this.#access.withCurrentClaims(identityOf({ clientId: username, username }));
    return { ...deletion, isLockedOut: deletion.connections > 0 || isBarred(anyClient) };
  }

  /**
   * Returns the ids of the connected clients that must log in again under these options, and the number of persistent
   * sessions whose clients may get another name. Errors: INVALID_OPTION; MetaError.
   */
  async previewLogins(auth: AuthOptions): Promise<{ disconnected: string[]; renamedSessions: number }> {
    using next = await this.#access.propose(auth);
    const { change } = next;
    const found = { disconnected: [] as string[], renamedSessions: 0 };
    const count = (client: ClientIdentity) => change.isStale(client) && found.disconnected.push(client.clientId);
    for (const reader of this.#connections.readers) if (reader.clientId !== '') count(reader);
    await this.#connections.visit((connection) => connection.isAuthenticated && count(connection));
    await forEachTimeSliced(this.#connections.deps.clock, this.#admin.sessions(), (session) => {
      if (session.lifetime === 'durable' && change.isRenamed(identityOf(session))) found.renamedSessions++;
    });
    return found;
  }

  async #compare<Result>(
    { name, rules, auth }: RuleChange,
    use: (compared: Omit<PermissionComparison, 'limit'> | undefined) => Promise<Result>,
  ): Promise<Result> {
    const { permissions: before } = this.#connections.deps;
    using next = auth && (await this.#access.propose({ ...auth, acl: { ...auth.acl, rules } }));
    const { acl, changed } = next ?? this.#access.rulesWith(name, rules);
    const logins = next && { isUnpredictable: next.change.isUnpredictable, stamps: next.stamps };
    return await use(before && { before, after: before.under(acl, logins), changed });
  }

  /** Returns the warnings that would involve the named set with these rules. Errors: INVALID_OPTION. */
  async previewRuleWarnings(
    name: string,
    rules: readonly string[],
  ): Promise<{ warnings: string[]; defeated: string[]; unknownClaims: string[]; refusal: string | undefined }> {
    const table = this.#access.rulesWith(name, rules).acl.rules;
    const used = table.rulesOf(name).flatMap(claimsIn);
    const unknownClaims = used.filter((claim) => !this.#access.suppliesClaim(claim));
    const mistyped = this.#access.mistypedClaim(used, this.#access.acl.rules.rulesOf(name).flatMap(claimsIn));
    const refusal = mistyped && mistypedClaimError(mistyped).message;
    const { clock } = this.#connections.deps;
    const defeated = await defeatedDenials(table, name, clock);
    return { warnings: await storedRuleWarnings(table, name, clock), defeated, unknownClaims, refusal };
  }

  /** Returns why the access rules do not let a user read a topic, if that is so. */
  whyUnreadable(username: string, topicName: string): string | undefined {
    return this.#access.acl.whyDenied(
      this.#access.withCurrentClaims(identityOf({ clientId: '', username })),
      'subscribe',
      topicName,
    );
  }

  /** Returns false for the topic of a dead letter whose original topic the user may not read. */
  mayReadOriginal(username: string, topicName: string): boolean {
    const original = originalTopicOf(topicName) ?? bridgedTopicOf(topicName);
    return original === undefined || this.whyUnreadable(username, original) === undefined;
  }
}
