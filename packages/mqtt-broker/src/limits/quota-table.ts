// The quotas of a broker and their accounts. Every quota that selects a client applies to it.
//
//   - An account exists while it has a connection or a counted session, or a bucket that is not full.
//   - A change keeps the accounts of a quota, unless it changes who shares them. It disconnects nobody.

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import { TopK } from '../diagnostics/top-k.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import { ClientQuota, type ClientQuotaDeps, type QuotaClient } from './client-quota.js';
import { ConnectRefusal } from './connect-refusal.js';
import type { LimitName, LimitViolationReporter } from './limit-violation-reporter.js';
import { EXCEEDED_MS, type LimitUsage, QuotaAccount } from './quota-account.js';
import { claimOfPer, isRate, QUOTA_LIMITS, type Quota, type QuotaLimit, selects } from './quota-options.js';

/** Beyond this many accounts without clients, those that have used least are dropped. */
export const IDLE_ACCOUNTS_MAX = 100_000;
/** How many idle accounts are examined for removal each time that another account becomes idle. */
const SWEEP_ACCOUNTS = 8;
/** A client id can have 65,535 bytes. A longer name than this ends with a digest. */
const NAME_LENGTH_MAX = 128;

const LIMIT_NAMES = {
  messages_per_second: 'quota_message_rate',
  bytes_per_second: 'quota_byte_rate',
  stored_per_day: 'quota_storage',
  max_connections: 'quota_connections',
  max_sessions: 'quota_sessions',
} as const satisfies Record<QuotaLimit, LimitName>;

export interface QuotaSession extends QuotaClient {
  readonly lifetime: 'transient' | 'durable';
}

export interface QuotaTableDeps {
  readonly clock: Clock;
  readonly limitReporter: LimitViolationReporter;
  readonly claimOf: (loginPermissions: string, name: string) => string | null | undefined;
}

export interface AccountQuery {
  readonly quota?: string | undefined;
  /** A substring of the account's name. */
  readonly matching?: string | undefined;
  readonly limit: number;
}

export interface AccountReport {
  readonly quota: string;
  /** A user name, a client id or the value of a claim. Empty for all clients, or for those that have no such name. */
  readonly account: string;
  readonly per: Quota['per'];
  /** The limit that is exceeded, or else nearest, comes first. */
  readonly limits: readonly LimitUsage[];
}

interface ActiveQuota {
  readonly quota: Quota;
  readonly accounts: Map<string, QuotaAccount>;
  /** How often each limit has delayed or refused a request. */
  readonly exceeded: Map<QuotaLimit, { count: number; lastMs: number }>;
}

const NO_ACCOUNTS: readonly QuotaAccount[] = [];

export class QuotaTable implements ClientQuotaDeps {
  readonly clock: Clock;
  readonly #deps: QuotaTableDeps;
  #quotas = new Map<string, ActiveQuota>();
  /** Whether any quota has `max_sessions`. */
  #limitsSessions = false;
  /** The sessions that count in some account. */
  readonly #sessions = new Map<QuotaSession, readonly QuotaAccount[]>();
  /** The accounts without connections and sessions, which are kept until their buckets have refilled. */
  readonly #idle = new Set<QuotaAccount>();
  /** The position of the sweep through `#idle`. It restarts at the end. */
  #sweepCursor = this.#idle.values();
  /** Returns all sessions of the broker. */
  sessions: () => Iterable<QuotaSession> = () => [];
  onConfigured = (): void => {};

  constructor(quotas: readonly Quota[], deps: QuotaTableDeps) {
    this.clock = deps.clock;
    this.#deps = deps;
    this.configure(quotas);
  }

  get isEmpty(): boolean {
    return this.#quotas.size === 0;
  }

  get names(): string[] {
    return [...this.#quotas.keys()];
  }

  /** The claims by which quotas count. */
  get claims(): string[] {
    return [...this.#quotas.values()].flatMap(({ quota }) => claimOfPer(quota.per) ?? []);
  }

  /** Returns whether anything has changed. The caller must then call rejoin() for each connection, and recount(). */
  configure(quotas: readonly Quota[]): boolean {
    const before = this.#quotas;
    const activate = (quota: Quota): ActiveQuota => {
      const known = before.get(quota.name);
      if (known !== undefined && isDeepStrictEqual(known.quota, quota)) return known;
      const accounts = known?.quota.per === quota.per ? known.accounts : new Map();
      return { quota, accounts, exceeded: known?.exceeded ?? new Map() };
    };
    this.#quotas = new Map(quotas.map((quota) => [quota.name, activate(quota)]));
    this.#limitsSessions = quotas.some(({ limits }) => limits.max_sessions !== undefined);
    this.onConfigured();
    return before.size !== quotas.length || [...this.#quotas].some(([name, one]) => before.get(name) !== one);
  }

  /** Applies the current quotas to the sessions and to the idle accounts. */
  async recount(): Promise<void> {
    if (this.#limitsSessions || this.#sessions.size > 0)
      await forEachTimeSliced(this.clock, this.sessions(), (session) => this.countSession(session));
    await forEachTimeSliced(this.clock, this.#idle, (account) => {
      const active = this.#activeOf(account);
      if (active === undefined) this.#idle.delete(account);
      else if (account.quota !== active.quota) account.apply(active.quota, this.clock.now());
    });
  }

  /**
   * Counts a new or renewed login. For a renewal, `joined` is the earlier result. The caller must call leave() later.
   * Returns undefined if no quota selects the client. Errors: QUOTA_EXCEEDED.
   */
  join(client: QuotaClient, joined?: ClientQuota): ClientQuota | undefined {
    if (this.#quotas.size === 0) return joined;
    for (const account of this.#existingAccounts(client, 'max_connections'))
      if (!account.isConnected(client.clientId)) this.#checkRoom(account, 'max_connections', client);
    return this.rejoin(client, joined);
  }

  /** Moves a connection to the accounts of the current quotas, even if they are full. */
  rejoin(client: QuotaClient, joined: ClientQuota | undefined): ClientQuota | undefined {
    const accounts = this.#open(client);
    for (const account of accounts) account.countConnection(client.clientId, 1);
    if (joined === undefined) return accounts.length === 0 ? undefined : new ClientQuota(client, accounts, this);
    this.leave(joined);
    joined.accounts = accounts;
    return joined;
  }

  leave(joined: ClientQuota): void {
    for (const account of joined.accounts) {
      account.countConnection(joined.client.clientId, -1);
      this.#release(account);
    }
    joined.accounts = NO_ACCOUNTS;
  }

  /** Refuses a CONNECT with a will, in a way that makes clients retry, while an account is far in debt. */
  checkWill(client: QuotaClient): void {
    if (this.#quotas.size === 0) return;
    const account = this.#existingAccounts(client, 'stored_per_day').find((one) => !one.admitsWill(this.clock.now()));
    if (account === undefined) return;
    this.report(account, 'stored_per_day', client);
    const why = `its account has used twice quotas.${account.quota.name}.stored_per_day, so it may set no will for up to ten minutes`;
    throw new ConnectRefusal('quota', why, ReasonCode.serverBusy);
  }

  chargeWill(client: QuotaClient, bytes: number): void {
    if (this.#quotas.size === 0) return;
    for (const account of this.#open(client, 'stored_per_day')) {
      account.chargeWill(bytes, this.clock.now());
      this.#release(account);
    }
  }

  /** Returns whether an account of the client has no room for another persistent session. */
  lacksSession(client: QuotaClient): boolean {
    return (
      this.#limitsSessions && this.#existingAccounts(client, 'max_sessions').some((one) => isFull(one, 'max_sessions'))
    );
  }

  /** Checks that a client may create a persistent session, in place of `replaced`. Errors: QUOTA_EXCEEDED. */
  checkNewSession(client: QuotaClient, replaced?: QuotaSession): void {
    if (!this.#limitsSessions) return;
    const freed = (replaced && this.#sessions.get(replaced)) ?? NO_ACCOUNTS;
    for (const account of this.#existingAccounts(client, 'max_sessions'))
      if (!freed.includes(account)) this.#checkRoom(account, 'max_sessions', client);
  }

  /** Counts a session for its current user and claims, even above a limit. May be repeated. */
  countSession(session: QuotaSession): void {
    if (session.lifetime !== 'durable') return;
    const accounts = this.#limitsSessions ? this.#open(session, 'max_sessions') : NO_ACCOUNTS;
    for (const account of accounts) account.sessions++;
    this.forgetSession(session);
    if (accounts.length > 0) this.#sessions.set(session, accounts);
  }

  forgetSession(session: QuotaSession): void {
    if (this.#sessions.size === 0) return;
    for (const account of this.#sessions.get(session) ?? NO_ACCOUNTS) {
      account.sessions--;
      assert(account.sessions >= 0, 'the session count must not be negative');
      this.#release(account);
    }
    this.#sessions.delete(session);
  }

  report(account: QuotaAccount, limit: QuotaLimit, { clientId, username }: QuotaClient): void {
    const { name: quota } = account.quota;
    const nowMs = this.clock.now();
    account.onExceeded(limit, nowMs);
    const exceeded = this.#quotas.get(quota)?.exceeded;
    exceeded?.set(limit, { count: (exceeded.get(limit)?.count ?? 0) + 1, lastMs: nowMs });
    const who = { clientId, username, quota, account: account.name, setting: `quotas.${quota}.${limit}` };
    this.#deps.limitReporter.report(LIMIT_NAMES[limit], who);
  }

  /** Returns how often each limit of each quota has delayed or refused a request. */
  counts(): { readonly quota: string; readonly limit: QuotaLimit; readonly count: number }[] {
    return [...this.#quotas].flatMap(([name, { quota, exceeded }]) =>
      QUOTA_LIMITS.flatMap((limit) =>
        quota.limits[limit] === undefined ? [] : { quota: name, limit, count: exceeded.get(limit)?.count ?? 0 },
      ),
    );
  }

  /** Returns the settings that have recently refused a message or a client. */
  refusing(): string[] {
    const nowMs = this.clock.now();
    return [...this.#quotas].flatMap(([name, { exceeded }]) =>
      [...exceeded].flatMap(([limit, { lastMs }]) =>
        isRate(limit) || nowMs - lastMs >= EXCEEDED_MS ? [] : `quotas.${name}.${limit}`,
      ),
    );
  }

  /** Lists the accounts that are nearest to a limit. `total` is the number of matches. */
  async list({ quota, matching = '', limit }: AccountQuery): Promise<{ total: number; accounts: AccountReport[] }> {
    const nearest = new TopK<AccountReport>(limit, (one, other) => byUrgency(one.limits[0], other.limits[0]));
    let total = 0;
    const wanted = matching.toUpperCase();
    const offsetMs = this.clock.wallTime() - this.clock.now();
    for (const [name, { accounts }] of this.#quotas) {
      if (name !== (quota ?? name)) continue; // without `quota`, all quotas are listed
      await forEachTimeSliced(this.clock, accounts.values(), (account) => {
        const nowMs = this.clock.now();
        const searched = account.quota.per === 'all' ? name : account.name;
        if (!searched.toUpperCase().includes(wanted) || this.#dropIfUnused(account, nowMs)) return;
        total++;
        const limits = account.usage(nowMs, nowMs + offsetMs).sort(byUrgency);
        nearest.offer({ quota: name, account: account.name, per: account.quota.per, limits });
      });
    }
    return { total, accounts: [...nearest.items] };
  }

  /** Counts, for each changed quota, the accounts that now use more than it would allow. */
  async preview(quotas: readonly Quota[], connected: Iterable<QuotaClient>): Promise<Map<string, number>> {
    const changed = quotas.filter((quota) => !isDeepStrictEqual(this.#quotas.get(quota.name)?.quota, quota));
    const above = new Map(changed.map((quota) => [quota, new Set<string>()]));
    const count = async (clients: Iterable<QuotaClient>, limit: QuotaLimit): Promise<void> => {
      const counts = new Map<string, number>();
      if (changed.every(({ limits }) => limits[limit] === undefined)) return;
      await forEachTimeSliced(this.clock, clients, (client) => {
        if ('lifetime' in client && client.lifetime !== 'durable') return;
        for (const quota of changed) {
          const name = this.#accountOf(quota, client, limit)?.key;
          if (name === undefined) continue;
          const key = `${quota.name} ${name}`;
          const used = (counts.get(key) ?? 0) + 1;
          counts.set(key, used);
          if (used > (quota.limits[limit] ?? used)) above.get(quota)?.add(name);
        }
      });
    };
    await count(connected, 'max_connections');
    await count(this.sessions(), 'max_sessions');
    for (const quota of changed) {
      const known = this.#quotas.get(quota.name);
      if (known?.quota.per !== quota.per) continue; // rates and stored bytes are measured only under a quota
      await forEachTimeSliced(this.clock, known.accounts.values(), (account) => {
        const measured = account.usage(this.clock.now(), 0).filter(({ limit }) => !limit.startsWith('max_'));
        if (measured.some(({ limit, used }) => used > (quota.limits[limit] ?? used)))
          above.get(quota)?.add(account.key);
      });
    }
    return new Map(Array.from(above, ([{ name }, accounts]) => [name, accounts.size]));
  }

  #checkRoom(account: QuotaAccount, limit: 'max_connections' | 'max_sessions', client: QuotaClient): void {
    const { name, limits } = account.quota;
    const what = limit === 'max_sessions' ? 'persistent sessions' : 'connections';
    if (!isFull(account, limit)) return;
    this.report(account, limit, client);
    const why = `its account has reached the limit on ${what} (quotas.${name}.${limit} = ${limits[limit]})`;
    throw new ConnectRefusal('quota', why, ReasonCode.quotaExceeded);
  }

  /** Returns undefined if the quota does not select the client, or lacks the limit. */
  #accountOf(quota: Quota, client: QuotaClient, limit?: QuotaLimit): Pick<QuotaAccount, 'key' | 'name'> | undefined {
    const { clientId, username = '', loginPermissions } = client;
    if ((limit !== undefined && quota.limits[limit] === undefined) || !selects(quota, username)) return undefined;
    const { per } = quota;
    const claim = claimOfPer(per);
    const value = claim === undefined || !loginPermissions ? '' : this.#deps.claimOf(loginPermissions, claim);
    const clientIdOrClaim = per === 'client' ? clientId : (value ?? '');
    const name = shortened(per === 'user' ? username : clientIdOrClaim);
    return { name, key: per === 'client' ? `${name}\0${shortened(username)}` : name }; // no client id contains NUL
  }

  /** Returns the client's accounts without creating any. A missing account cannot be full, because no limit is 0. */
  #existingAccounts(client: QuotaClient, limit: QuotaLimit): QuotaAccount[] {
    return [...this.#quotas.values()].flatMap((active) => {
      const id = this.#accountOf(active.quota, client, limit);
      return (id && this.#find(active, id.key)) ?? [];
    });
  }

  #find({ quota, accounts }: ActiveQuota, key: string): QuotaAccount | undefined {
    const account = accounts.get(key);
    if (account !== undefined && account.quota !== quota) account.apply(quota, this.clock.now());
    return account;
  }

  /**
   * Returns the client's accounts, and creates the missing ones. The caller must count a connection or a session in
   * each, or release it.
   */
  #open(client: QuotaClient, limit?: QuotaLimit): QuotaAccount[] {
    const opened = [...this.#quotas.values()].flatMap((active) => {
      const id = this.#accountOf(active.quota, client, limit);
      if (id === undefined) return [];
      const account = this.#find(active, id.key) ?? new QuotaAccount(id, active.quota, this.clock.now());
      active.accounts.set(id.key, account);
      this.#idle.delete(account);
      return account;
    });
    return opened.slice(); // the copy has no spare capacity, which saves memory per connection
  }

  /** Returns undefined if the account's quota was removed or replaced. */
  #activeOf(account: QuotaAccount): ActiveQuota | undefined {
    const active = this.#quotas.get(account.quota.name);
    return active?.accounts.get(account.key) === account ? active : undefined;
  }

  /** Drops an account that has no clients left, or keeps it among the idle ones if it has used something. */
  #release(account: QuotaAccount): void {
    const nowMs = this.clock.now();
    if (!account.isIdle || this.#activeOf(account) === undefined || this.#dropIfUnused(account, nowMs)) return;
    this.#idle.add(account);
    let leastUsed = account;
    for (let i = 0; i < SWEEP_ACCOUNTS; i++) {
      const { done, value: other } = this.#sweepCursor.next();
      if (done === true) this.#sweepCursor = this.#idle.values();
      else if (!this.#dropIfUnused(other, nowMs) && other.depletion(nowMs) < leastUsed.depletion(nowMs))
        leastUsed = other;
    }
    if (this.#idle.size > IDLE_ACCOUNTS_MAX) this.#drop(leastUsed);
    assert(this.#idle.size <= IDLE_ACCOUNTS_MAX, 'idle accounts must stay bounded');
  }

  #dropIfUnused(account: QuotaAccount, nowMs: number): boolean {
    const isUnused = account.isIdle && account.depletion(nowMs) <= 0;
    if (isUnused) this.#drop(account);
    return isUnused;
  }

  #drop(account: QuotaAccount): void {
    this.#idle.delete(account);
    this.#activeOf(account)?.accounts.delete(account.key);
  }
}

const isFull = ({ quota, sessions, connections }: QuotaAccount, limit: 'max_connections' | 'max_sessions'): boolean =>
  (limit === 'max_sessions' ? sessions : connections) >= (quota.limits[limit] ?? Number.POSITIVE_INFINITY);

function shortened(name: string): string {
  if (name.length <= NAME_LENGTH_MAX) return name;
  const digest = createHash('sha256').update(name).digest('hex').slice(0, 16);
  return Buffer.from(`${name.slice(0, NAME_LENGTH_MAX)}…${digest}`).toString(); // a slice would retain the whole name
}

/** The used fraction of a limit. An exceeded limit ranks above any fraction. */
const urgencyOf = (usage: LimitUsage | undefined): number =>
  usage === undefined ? 0 : usage.used / usage.allowed + (usage.exceededSinceMs === undefined ? 0 : 1e9);

/** An exceeded limit comes first, because a message can be refused before its bucket is empty. */
const byUrgency = (one: LimitUsage | undefined, other: LimitUsage | undefined): number =>
  urgencyOf(other) - urgencyOf(one);
