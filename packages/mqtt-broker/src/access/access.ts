// The logins and access rules in effect. A reload replaces both in one step.

import { isDeepStrictEqual } from 'node:util';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { FileStatus } from '@robustmq/stdx/watched-files';
import { LoginBackpressure } from '../limits/login-backpressure.js';
import type { ListenerOptions } from '../network/transport/listener-options.js';
import type { PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import { AccessHistory } from './access-history.js';
import { watchRules } from './access-store.js';
import { Acl, type AclSettings } from './acl.js';
import { type AclRule, claimsIn, parseConfiguredRule, parseStoredRule } from './acl-rule.js';
import type { RuleChanges } from './acl-rule-table.js';
import { RuleWarningCache } from './acl-rule-warnings.js';
import { type AuthOptions, claimNames } from './auth-options.js';
import { type Authorizer, type ClientIdentity, OFFLINE_CLIENT, type Verdict } from './authorizer.js';
import { whyBarred } from './barred-logins.js';
import {
  hasConfiguredLogin,
  hasConfiguredUsers,
  type IsStale,
  keepsAnonymous,
  LoginChange,
  LoginStamps,
} from './login-change.js';
import { warnOfUncheckedUsers } from './login-order.js';
import { decodeLogin, withLoginSettings } from './login-permissions.js';
import { LoginQueue } from './login-queue.js';
import { closeLogins, type LoginDeps, type Logins, openLogins } from './logins.js';
import { registerHttpAuthorizerMetrics } from './metrics.js';
import { claimsUsedBy } from './mistyped-claims.js';
import type { UserSource } from './password-authenticator.js';
import { RevocationTracker } from './revocation-tracker.js';
import { isThenable } from './safe-callbacks.js';
import { StoredUserAuthenticator } from './stored-user-authenticator.js';
import { mistypedClaimError, unsuppliedClaimWarning } from './user-claims.js';
import { isReadOnly } from './user-record.js';

export interface AccessDeps {
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MetricsRegistry;
  /** Timeout for an authorization decision, in milliseconds. */
  readonly permissionTimeoutMs: number;
  /** Timeout from CONNECT to CONNACK, in milliseconds. */
  readonly admissionTimeoutMs: number;
  /** @internal */
  readonly memoryLimitBytes?: number | undefined;
  readonly listeners?: readonly Pick<ListenerOptions, 'name' | 'auth'>[];
}

/** Logins and rules that are not in effect. */
export interface ProposedAccess extends Disposable {
  readonly logins: Logins;
  readonly acl: Acl;
  /** The added, removed and reordered rules. */
  readonly changed: readonly AclRule[];
  readonly change: LoginChange;
  readonly stamps: LoginStamps;
}

/** Extra time for which a revocation is remembered. It covers the scan of all connections that follows. */
const REMOVAL_MARGIN_MS = 60_000;
/** With more rules, the startup does not wait for their warnings. */
const STARTUP_WARNINGS_RULES_MAX = 1000;

/** As an Authorizer, it checks the access rules and then, if configured, the HTTP authorizer. */
export class Access implements Authorizer {
  readonly acl = new Acl([], {});
  readonly backpressure = new LoginBackpressure();
  readonly revocations: RevocationTracker;
  readonly #deps: AccessDeps & LoginDeps;
  readonly #warnings: ReturnType<typeof trackWarnings>;
  readonly #ruleListeners: (() => void)[] = [];
  /** What follows the metadata. */
  readonly #watchers: { readonly problem?: string | undefined; close(): void }[] = [];
  /** open() sets these three. */
  #history!: AccessHistory;
  #logins!: Logins;
  #stamps!: LoginStamps;
  /** Set while a reload disconnects the clients whose logins it changes. */
  #upcoming: ProposedAccess | undefined;
  #storedUsers: StoredUserAuthenticator | undefined;
  /** The password users of all listeners. */
  #sources: readonly UserSource[] = [];
  #configuredClaims: readonly string[] = [];
  #hasConfiguredLogin = false;
  #hasAuthorizerMetrics = false;
  #isClosed = false;

  private constructor(deps: AccessDeps) {
    const { clock, admissionTimeoutMs, listeners = [], memoryLimitBytes } = deps;
    this.revocations = new RevocationTracker(clock, admissionTimeoutMs + REMOVAL_MARGIN_MS, (client, keyId) =>
      whyBarred(client, keyId, {
        acl: this.acl,
        sources: this.#sources,
        logins: this.#logins,
        hasLogins: this.hasLogins,
      }),
    );
    this.#warnings = trackWarnings(this.acl, deps);
    this.#deps = {
      ...deps,
      listeners,
      memoryLimitBytes,
      outcomes: { allow: 0, deny: 0, failed: 0, busy: 0 },
      revocations: this.revocations,
      queue: new LoginQueue(clock, this.backpressure),
      storedUsers: () => this.#openStoredUsers(),
    };
  }

  /** Errors: INVALID_OPTION; MetaError. */
  static async open(options: AuthOptions, deps: AccessDeps): Promise<Access> {
    const access = new Access(deps);
    const { acl, revocations } = access;
    try {
      access.#history = await AccessHistory.open(deps, (kind) => {
        if (kind === 'users') revocations.recheck();
        if (kind === 'rules') acl.keepDenying();
      });
      access.#watchers.push(access.#history);
      access.#activate(await openLogins(options, access.#deps));
      const onStoredRules = (changes: RuleChanges): void => {
        if ([...changes.values()].some((set) => set.length > 0)) access.#history.add('rules');
        access.#updateRules(changes);
      };
      access.#watchers.push(await watchRules(deps, (set) => acl.rules.rulesOf(set), onStoredRules));
      if (acl.rules.size <= STARTUP_WARNINGS_RULES_MAX) await access.#warnings.refreshed;
      // While there are rules, a client without an allow rule gets nothing, so it need not be disconnected.
      access.onRules(() => acl.rules.size === 0 && revocations.recheck());
      return access;
    } catch (error) {
      access.close();
      throw error;
    }
  }

  get logins(): Logins {
    return this.#logins;
  }

  /** Whether a login method is configured, on any listener, or a user has ever existed. */
  get hasLogins(): boolean {
    return this.#hasConfiguredLogin || this.#history.has('users');
  }

  /** Whether an authenticator supplies rules or claims. */
  get hasLoginPermissions(): boolean {
    return this.hasLoginRules || claimNames(this.#logins.options).length > 0;
  }

  get hasLoginRules(): boolean {
    const { options } = this.#logins;
    return (options.jwt?.aclClaim ?? options.http?.aclField) !== undefined;
  }

  /** The password files and the JWT key file. */
  get files(): FileStatus[] {
    return [...this.#logins.opened.values()].flatMap(({ file }) => file ?? []);
  }

  /** Returns a message for each external service that is failing or overloaded. */
  problems(): string[] {
    const { httpAuthorizer, opened } = this.#logins;
    const services = [httpAuthorizer, ...this.#watchers, ...Array.from(opened.values(), ({ service }) => service)];
    return [...new Set(services.flatMap((service) => service?.problem ?? []))];
  }

  /** Returns a warning for each active rule that is ambiguous or never applies. */
  warnings(): readonly string[] {
    return this.#warnings.current;
  }

  /** Registers a listener for new results of warnings(), which follow a rule change with a delay. */
  onWarnings(listener: () => void): void {
    this.#warnings.listeners.push(listener);
  }

  /** Registers a listener that is called after every rule change. */
  onRules(listener: () => void): void {
    this.#ruleListeners.push(listener);
  }

  mayPublish(client: ClientIdentity, topicName: string, packet: PublishPacket): Verdict | Promise<Verdict> {
    const verdict = this.acl.mayPublish(client, topicName);
    const { httpAuthorizer: http } = this.#logins;
    if (verdict === 'deny' || http === undefined) return verdict;
    const answer = http.mayPublish(client, topicName, packet);
    return isThenable(answer) ? this.#unlessReplaced(answer, () => this.mayPublish(client, topicName, packet)) : answer;
  }

  maySubscribe(client: ClientIdentity, filter: string, request: SubscriptionRequest): Verdict | Promise<Verdict> {
    const verdict = this.acl.maySubscribe(client, filter, request);
    const { httpAuthorizer: http } = this.#logins;
    if (verdict === 'deny' || http === undefined) return verdict;
    const answer = http.maySubscribe(client, filter);
    return isThenable(answer) ? this.#unlessReplaced(answer, () => this.maySubscribe(client, filter, request)) : answer;
  }

  /** The answer of an authorizer that a reload has replaced meanwhile does not count. */
  #unlessReplaced(answer: Promise<Verdict>, askAgain: () => Verdict | Promise<Verdict>): Promise<Verdict> {
    const asked = this.#logins.httpAuthorizer;
    const isReplaced = (): boolean => this.#logins.httpAuthorizer !== asked;
    return answer.then(
      (verdict) => (isReplaced() ? askAgain() : verdict),
      (error: unknown) => (isReplaced() ? askAgain() : Promise.reject(error)),
    );
  }

  /** Whether a login that has begun under `used` may have another result now, or after the reload in progress. */
  isOutdated(client: ClientIdentity, used: Logins): boolean {
    const next = this.#upcoming?.logins ?? this.#logins;
    return used.opened !== next.opened && new LoginChange(used, next).isStale(client);
  }

  /** Returns the login to store with a will or a delayed message. */
  loginToStore(client: ClientIdentity): string | undefined {
    return this.#stamps.loginToStore(client);
  }

  /**
   * Returns an earlier login with the current claims of its stored user, or with the permissions `next`. A removed user
   * keeps its last claims, as it keeps its name.
   */
  withCurrentClaims(client: ClientIdentity, next?: { readonly login: string | undefined }): ClientIdentity {
    const { clientId, username, loginPermissions: before } = client;
    const stored = this.#storedUsers;
    if (username === undefined || !(next || stored?.has(username)) || !this.#isOfStoredUser(client)) return client;
    const login = next ? next.login : stored?.loginOf(username);
    const settings = before === undefined ? undefined : decodeLogin(before).settings;
    const loginPermissions = settings ? withLoginSettings(login, settings) : login;
    if (loginPermissions === before) return client;
    return { ...OFFLINE_CLIENT, clientId, username, loginPermissions, ...(client.due && { due: client.due }) };
  }

  /** Whether a stored user with the client's name would supply its claims. A stored password login names no method. */
  #isOfStoredUser({ username = '', loginMethod, loginPermissions }: ClientIdentity): boolean {
    const login = loginPermissions === undefined ? undefined : decodeLogin(loginPermissions);
    const method = loginMethod ?? login?.settings?.[0] ?? 'password';
    if (login?.source === 'user' || method === 'certificate') return true;
    const isExternal = this.#sources.some((source) => source !== this.#storedUsers && source.hashOf(username));
    return method === 'password' && login === undefined && !isExternal;
  }

  /** Whether a password logs this user in, so that its claims are known without a session. */
  isPasswordUser(username: string): boolean {
    return this.#sources.some((source) => source.hashOf(username));
  }

  /** Whether a login method lists the claim, or a stored user has it. */
  suppliesClaim(name: string): boolean {
    return claimNames(this.#logins.options).includes(name) || this.#storedUsers?.hasClaim(name) === true;
  }

  /** Warns of each claim that the configured rules or `others` use and no login supplies, as after a typo. */
  claimWarnings(others: readonly string[]): string[] {
    const used = [...this.#configuredClaims, ...others];
    return [...new Set(used)].filter((name) => !this.suppliesClaim(name)).map(unsuppliedClaimWarning);
  }

  /**
   * Returns the first claim in `used` that is probably mistyped under these options. A rule with it would delete queued
   * messages, and a quota would put all clients into one account. A claim may only precede all others, or outlast its users.
   */
  mistypedClaim(used: readonly string[], usedBefore: readonly string[], options = this.#logins.options) {
    const listed = claimNames(options);
    const stored = this.#storedUsers;
    const mustBeListed = (listed.length > 0 || this.#history.has('listed-claims')) && !this.#history.has('claims');
    const hasOthers = listed.length + claimNames(this.#logins.options).length > 0 || stored?.hasClaims === true;
    const wasUnsupplied = (name: string): boolean =>
      !this.suppliesClaim(name) && [...this.#configuredClaims, ...usedBefore].includes(name);
    return used
      .filter((name) => !listed.includes(name) && !stored?.hasClaim(name))
      .find((name) => mustBeListed || (hasOthers && !wasUnsupplied(name)));
  }

  /** Errors: INVALID_OPTION for a mistyped claim in the configured rules, or in the quotas. */
  checkClaims(options: AuthOptions, ofQuotas: Readonly<Record<'before' | 'after', readonly string[]>>): void {
    const used = [...claimsUsedBy(options), ...ofQuotas.after];
    const name = this.mistypedClaim(used, ofQuotas.before, options);
    if (name !== undefined) throw mistypedClaimError(name);
  }

  /** The settings that judge a due message. A reload in progress counts, because its disconnections make wills due. */
  get forDueMessages(): Pick<ProposedAccess, 'acl' | 'stamps'> {
    return this.#upcoming ?? { acl: this.acl, stamps: this.#stamps };
  }

  /**
   * Previews the ACL with the named rule set replaced by `rules`, which may be empty. Without a name, they replace the
   * configured rules. Errors: INVALID_OPTION.
   */
  rulesWith(
    name: string | undefined,
    rules: readonly string[],
    settings?: AclSettings,
  ): Pick<ProposedAccess, 'acl' | 'changed'> {
    const after = rules.map(name === undefined ? parseConfiguredRule : parseStoredRule);
    return {
      acl: this.acl.with(new Map([[name, after]]), undefined, settings),
      changed: changedRules(this.acl.rules.rulesOf(name), after),
    };
  }

  /** Opens the logins of new options, and changes nothing. Errors: INVALID_OPTION; MetaError. */
  async propose(options: AuthOptions): Promise<ProposedAccess> {
    const { acl = {} } = options;
    const rules = this.rulesWith(undefined, acl.rules ?? [], acl);
    const logins = await openLogins(options, this.#deps, this.#logins);
    return {
      ...rules,
      logins,
      change: new LoginChange(this.#logins, logins),
      stamps: this.#stampsOf(logins),
      [Symbol.dispose]: () => closeLogins(logins, this.#isClosed ? undefined : this.#logins),
    };
  }

  /**
   * Disconnects the clients whose login may change, and then replaces the logins and the rules in one synchronous step,
   * so that no old login meets the new rules, and no new login the old ones. `onApplied` precedes the check of the
   * subscriptions, which must know how the other brokers now differ.
   */
  async apply(
    next: ProposedAccess,
    { disconnect, onApplied }: { disconnect(isStale: IsStale): Promise<void>; onApplied: (() => void) | undefined },
  ): Promise<void> {
    const loginOptionsOf = ({ options: { acl: _acl, advice: _advice, ...others } }: Logins) => others;
    if (!isDeepStrictEqual(loginOptionsOf(this.#logins), loginOptionsOf(next.logins))) {
      this.#upcoming = next;
      try {
        await disconnect(next.change.isStale);
      } finally {
        this.#upcoming = undefined; // in the same step as the replacement
      }
    }
    if (this.#isClosed) return;
    closeLogins(this.#logins, next.logins);
    onApplied?.();
    this.#activate(next.logins);
    await this.reloadFiles();
  }

  /** Replaces the configured rules at once. Errors: INVALID_OPTION, in which case nothing has changed. */
  async setRules(rules: readonly string[]): Promise<void> {
    this.#updateRules(new Map([[undefined, rules.map(parseConfiguredRule)]]));
    await this.reloadFiles();
  }

  close(): void {
    this.#isClosed = true;
    for (const watcher of this.#watchers) watcher.close();
    if (this.#logins !== undefined) closeLogins(this.#logins);
  }

  async reloadFiles(): Promise<void> {
    await this.#warnings.refreshed;
    for (const { file } of this.#logins.opened.values()) await file?.reload();
  }

  #activate(logins: Logins): void {
    const { options, opened, httpAuthorizer } = logins;
    const hadOtherLogins =
      this.#logins !== undefined && !isDeepStrictEqual([...this.#logins.opened.keys()], [...opened.keys()]);
    warnOfUncheckedUsers(options, this.#deps.logger);
    this.#logins = logins;
    this.#stamps = this.#stampsOf(logins);
    this.#hasConfiguredLogin = hasConfiguredLogin(logins);
    const lists = Array.from(opened.values(), ({ sources = [] }) => sources);
    this.#sources = lists.flat();
    // A new user bars a token with its name, and an anonymous client that has sent that name.
    const concernsClients = options.jwt !== undefined || keepsAnonymous(logins);
    for (const sources of lists) for (const source of sources) this.#follow(source, sources, concernsClients);
    if (hasConfiguredUsers(logins)) this.#history.add('users');
    if (claimNames(options).length > 0) this.#history.add('listed-claims');
    if (httpAuthorizer && !this.#hasAuthorizerMetrics)
      registerHttpAuthorizerMetrics(this.#deps.metrics, this.#deps.outcomes);
    this.#hasAuthorizerMetrics ||= httpAuthorizer !== undefined;
    const { acl = {} } = options;
    this.#updateRules(new Map([[undefined, (acl.rules ?? []).map(parseConfiguredRule)]]), acl);
    if (hadOtherLogins) this.revocations.recheck();
  }

  #follow(source: UserSource, all: readonly UserSource[], concernsClients: boolean): void {
    // A change has no effect if another source decides about the user.
    const decides = (name: string): boolean => (all.find((one) => one.hashOf(name)) ?? source) === source;
    source.onRevoked = (kind, usernames) => this.revocations.add(kind, usernames.filter(decides));
    source.onSaved = (usernames) => {
      if (usernames.some((name) => concernsClients || isReadOnly(source.roleOf?.(name)))) this.revocations.recheck();
    };
  }

  #stampsOf(logins: Logins): LoginStamps {
    const isConfigured = hasConfiguredLogin(logins);
    return new LoginStamps(logins, () => isConfigured || this.#history.has('users'));
  }

  async #openStoredUsers(): Promise<StoredUserAuthenticator> {
    if (this.#storedUsers !== undefined) return this.#storedUsers;
    this.#storedUsers = await StoredUserAuthenticator.open(this.#deps, () => this.#history.add('users'));
    const rememberClaims = () => this.#storedUsers?.hasClaims && this.#history.add('claims');
    rememberClaims();
    this.#storedUsers.onClaims = (changed, added) => {
      rememberClaims();
      // Only the name of a certificate can be connected before its user exists.
      const { standard, byListener } = this.#logins ?? {};
      const hasCertificates = [standard, ...(byListener?.values() ?? [])].some((one) =>
        one?.methods.has('certificate'),
      );
      this.revocations.add('claims', hasCertificates ? [...changed, ...added] : changed);
      if (changed.length + added.length > 0) for (const listener of this.#warnings.listeners) listener();
    };
    this.#watchers.push(this.#storedUsers);
    return this.#storedUsers;
  }

  #updateRules(changes: RuleChanges, settings?: AclSettings): void {
    const changed = [...changes].flatMap(([set, after]) => [...this.acl.rules.rulesOf(set), ...after]);
    this.acl.update(changes, settings);
    const configured = changes.get(undefined);
    const { shareRules = [] } = this.#logins.options.acl ?? {};
    if (configured)
      this.#configuredClaims = [...new Set([...configured, ...shareRules.map(parseConfiguredRule)].flatMap(claimsIn))];
    this.#warnings.refresh(changed);
    for (const listener of this.#ruleListeners) listener();
  }
}

/** Finds and logs the warnings in the background. The changes during one pass share the next. */
function trackWarnings(acl: Acl, { clock, logger }: Pick<AccessDeps, 'clock' | 'logger'>) {
  const cache = new RuleWarningCache();
  const passes = new SerialQueue();
  const pending: (readonly AclRule[])[] = [];
  const pass = async (): Promise<void> => {
    const logged = new Set(tracker.current);
    tracker.current = await cache.refresh(acl.rules, pending.splice(0).flat(), clock);
    for (const warning of tracker.current) if (!logged.has(warning)) logger.warn(warning);
    for (const listener of tracker.listeners) listener();
  };
  const tracker = {
    current: [] as readonly string[],
    listeners: [] as (() => void)[],
    refreshed: Promise.resolve(),
    refresh(changed: readonly AclRule[]): void {
      if (pending.push(changed) === 1) tracker.refreshed = passes.run(pass);
    },
  };
  return tracker;
}

function changedRules(before: readonly AclRule[], after: readonly AclRule[]): AclRule[] {
  const [old, given] = [before, after].map((some) => new Set(some.map(({ line }) => line)));
  const kept = before.filter(({ line }) => given?.has(line));
  const moved = after.filter(({ line }) => old?.has(line)).filter(({ line }, index) => line !== kept[index]?.line);
  return [...before.filter(({ line }) => !given?.has(line)), ...after.filter(({ line }) => !old?.has(line)), ...moved];
}
