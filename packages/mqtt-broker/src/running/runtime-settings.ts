// Changes the logins, rules, limits, quotas and queues of a running broker, and reports the use of its quotas.

import { isDeepStrictEqual } from 'node:util';
import type { Access } from '../access/access.js';
import type { AuthOptions } from '../access/auth-options.js';
import { clientKind } from '../access/client-kinds.js';
import type { IsStale } from '../access/login-change.js';
import type { LimitOptions } from '../api/options/options.js';
import { connectionLimits, type ResolvedBrokerOptions, resolveAuth, resolveLimits } from '../api/options/options.js';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import type { QuotaOptions } from '../limits/quota-options.js';
import { claimOfPer, type Quota, resolveQuotas } from '../limits/quota-options.js';
import type { AccountQuery, QuotaTable } from '../limits/quota-table.js';
import type { ShareGroupManager } from '../operations/admin/share-group-admin.js';
import { check, checkOption, checkStrings } from '../protocol/errors.js';
import type { QueueOptions } from '../sessions/routing/share-group-policy.js';
import { USE_QUEUES } from '../sessions/routing/share-group-policy.js';
import type { ClientConnections } from './client-connections.js';
import type { ClientListeners } from './client-listeners.js';

export interface Reconfiguration {
  /** Replaces `auth.acl.rules`. */
  readonly rules: readonly string[];
  /** Replaces `limits`. */
  readonly limits: LimitOptions;
  /** Replaces `quotas`. Default: unchanged. */
  readonly quotas?: Readonly<Record<string, QuotaOptions>>;
  /** Replaces `engine.queues`. Default: unchanged. */
  readonly queues?: Readonly<Record<string, QueueOptions>>;
}

/** Changes only the quotas. */
export interface QuotaReconfiguration {
  /** Replaces `quotas`. */
  readonly quotas: Readonly<Record<string, QuotaOptions>>;
}

export interface ServerReconfiguration extends Reconfiguration {
  /** Replaces `auth`, except for its rules. Default: unchanged. */
  readonly auth?: AuthOptions;
  /** Is called in the same step in which `auth` takes effect. */
  readonly onAuthApplied?: () => void;
}

interface RuntimeSettingsDeps {
  readonly connections: ClientConnections;
  readonly listeners: ClientListeners;
  readonly access: Access;
  readonly quotas: QuotaTable;
  readonly shareGroups: ShareGroupManager;
}

export class RuntimeSettings {
  readonly #options: ResolvedBrokerOptions;
  readonly #connections: ClientConnections;
  readonly #listeners: ClientListeners;
  readonly #access: Access;
  readonly #quotas: QuotaTable;
  readonly #shareGroups: ShareGroupManager;

  constructor(options: ResolvedBrokerOptions, deps: RuntimeSettingsDeps) {
    this.#options = options;
    this.#connections = deps.connections;
    this.#listeners = deps.listeners;
    this.#access = deps.access;
    this.#quotas = deps.quotas;
    this.#shareGroups = deps.shareGroups;
  }

  async reconfigure(changes: ServerReconfiguration | QuotaReconfiguration): Promise<void> {
    const { quotas: given } = check.object('changes', changes);
    check.known('reconfigure()', changes, ['rules', 'auth', 'onAuthApplied', 'limits', 'quotas', 'queues'], {
      shareGroups: USE_QUEUES,
    });
    const { rules, auth, onAuthApplied, limits = {}, queues } = changes as ServerReconfiguration; // checked below
    const quotas = given === undefined ? undefined : resolveQuotas(given);
    if (quotas !== undefined && Object.keys(changes).length === 1) return await this.#applyQuotas(quotas);
    checkStrings('rules', rules);
    check.object('limits', limits);
    checkOption.known('limits', limits, Object.keys(CONNECTION_OPTIONS));
    const { engine } = this.#options;
    const { decoder } = this.#connections.deps.limits;
    const resolved = resolveLimits(limits);
    const applyQueues =
      queues === undefined
        ? undefined
        : this.#shareGroups.prepare(queues, this.#access.rulesWith(undefined, rules, auth?.acl).acl);
    if (auth === undefined) await this.#access.setRules(rules);
    else {
      using next = await this.#access.propose(resolveAuth({ ...auth, acl: { ...auth.acl, rules } }));
      const disconnect = (isStale: IsStale) => this.#connections.disconnectStale(isStale);
      await this.#access.apply(next, { disconnect, onApplied: onAuthApplied });
    }
    this.#connections.limitConnects(resolved);
    const { packetBytesMax, sessionExpirySecondsMax, rates } = this.#connections.deps.limits;
    this.#connections.deps = {
      ...this.#connections.deps,
      limits: { ...connectionLimits(resolved, engine), packetBytesMax, sessionExpirySecondsMax, decoder },
    };
    if (!isDeepStrictEqual(rates, this.#connections.deps.limits.rates))
      await this.#connections.visit((connection) => connection.limitRates(this.#connections.deps.limits.rates));
    if (quotas !== undefined) await this.#applyQuotas(quotas);
    await applyQueues?.();
    for (const listener of this.#listeners.all) await listener.renew?.();
  }

  /** Errors: INVALID_OPTION if these settings have a mistyped claim. */
  checkClaims(auth: AuthOptions, quotas: QuotaReconfiguration['quotas']): void {
    const after = resolveQuotas(quotas).flatMap(({ per }) => claimOfPer(per) ?? []);
    this.#access.checkClaims(auth, { before: this.#quotas.claims, after });
  }

  /** Rereads the password, key and TLS files, and changes no setting. */
  async reloadFiles(): Promise<void> {
    await this.#access.reloadFiles();
    for (const listener of this.#listeners.all) await listener.renew?.();
  }

  async #applyQuotas(quotas: readonly Quota[]): Promise<void> {
    if (!this.#quotas.configure(quotas)) return;
    await this.#connections.visit((connection) => connection.rejoinQuotas());
    await this.#quotas.recount();
  }

  /** Lists the accounts that are nearest to a limit, and the names of all quotas. */
  async quotaAccounts(query: AccountQuery) {
    return { ...(await this.#quotas.list(query)), quotas: this.#quotas.names };
  }

  /** The limits of quotas that have recently refused a message or a client, as settings. */
  get refusingQuotas(): readonly string[] {
    return this.#quotas.refusing();
  }

  /** Counts, for each changed quota, the accounts that use more than it would allow. Errors: INVALID_OPTION. */
  previewQuotas(quotas: QuotaReconfiguration['quotas']): Promise<ReadonlyMap<string, number>> {
    const clients = [...this.#connections.all].filter(
      ({ phase, clientId }) => phase === 'attached' && clientKind(clientId).hasQuota,
    );
    return this.#quotas.preview(resolveQuotas(quotas), clients);
  }
}
