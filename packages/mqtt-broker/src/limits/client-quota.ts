// Charges the messages of one connection to its accounts.
//
//   - A message is charged at once, even if that overdraws the account. It waits only until the debt of earlier
//     messages is repaid. The connections of an account therefore take turns, and a new connection gains nothing. For
//     large messages, see large-message-debt.ts.
//   - A message that does not fit into `stored_per_day` is refused. So are the stored messages that its client may have
//     sent before it saw the refusal, which would otherwise overtake the retry.

import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { QuotaAccount } from './quota-account.js';
import type { QuotaLimit } from './quota-options.js';

/** A message is charged as one more message for each group of this many connected subscribers. */
export const SUBSCRIBERS_PER_MESSAGE = 20;
/**
 * After a refusal, other stored messages are refused for this long, because the client may have sent them before it saw
 * the refusal.
 */
const REFUSAL_MS = 1000;
/**
 * How many rate-limited messages can extend REFUSAL_MS. With the default Receive Maximum, a client has no more in
 * flight.
 */
const EXTENSIONS_MAX = 1024;

/** Who a quota applies to. The user name is verified. */
export interface QuotaClient {
  readonly clientId: string;
  readonly username?: string | undefined;
  readonly loginPermissions?: string | undefined;
}

export interface ClientQuotaDeps {
  readonly clock: Clock;
  /** Records that a limit has delayed or refused the client. */
  report(account: QuotaAccount, limit: QuotaLimit, client: QuotaClient): void;
}

/** How long a message must wait, and for what. */
export interface QuotaDelay {
  readonly ms: number;
  readonly account: QuotaAccount;
  readonly limit: QuotaLimit;
}

export interface MessageToStore {
  /** The size of its records. */
  readonly bytes: number;
  /** What its client does after a refusal: nothing at QoS 0, and in MQTT 3 it is disconnected. */
  readonly retry: 'never' | 'on this connection' | 'after reconnecting';
  /** Returns a checksum by which its retry is recognized. */
  content(): number;
}

/** A recent refusal by `stored_per_day`, which later stored messages must not overtake. */
interface Refusal {
  readonly account: QuotaAccount;
  /**
   * The checksum of the refused message, whose retry lifts the refusal. Undefined if the refusal lasts until the
   * connection ends.
   */
  readonly content: number | undefined;
  /** Until when other stored messages are refused, if `content` is set. */
  untilMs: number;
  /** How many delayed messages have asked to extend `untilMs`. */
  extensions: number;
}

export class ClientQuota {
  /** Replaced when the quotas change. */
  accounts: readonly QuotaAccount[];
  readonly client: QuotaClient;
  readonly #deps: ClientQuotaDeps;
  #refusal: Refusal | undefined;

  constructor(client: QuotaClient, accounts: readonly QuotaAccount[], deps: ClientQuotaDeps) {
    this.client = client;
    this.accounts = accounts;
    this.#deps = deps;
  }

  /** The fast path: charges a message without reading the clock. If it returns false, call delay() and charge(). */
  tryCharge(size: number): boolean {
    const { accounts } = this;
    for (let i = 0; i < accounts.length; i++) {
      const { messages, bytes } = accounts[i] as QuotaAccount; // i is in range
      if ((messages !== undefined && messages.unchecked < 1) || (bytes !== undefined && bytes.unchecked <= size))
        return false;
    }
    for (let i = 0; i < accounts.length; i++) {
      const { messages, bytes } = accounts[i] as QuotaAccount; // i is in range
      if (messages !== undefined) messages.unchecked--;
      if (bytes !== undefined) bytes.unchecked -= size;
    }
    return true;
  }

  /** Returns and reports the longest delay of a message by the accounts, if any. */
  delay(size: number): QuotaDelay | undefined {
    const nowMs = this.#deps.clock.now();
    let longest: QuotaDelay | undefined;
    for (const account of this.accounts) {
      // Charging 0 only returns the time until the existing debt is repaid.
      const forMessages = account.messages?.charge(0, nowMs) ?? 0;
      const ms = Math.max(forMessages, account.byteDelayMs(this.client.clientId, size, nowMs));
      if (ms > (longest?.ms ?? 0))
        longest = { ms, account, limit: ms === forMessages ? 'messages_per_second' : 'bytes_per_second' };
    }
    if (longest !== undefined) this.#deps.report(longest.account, longest.limit, this.client);
    return longest;
  }

  /**
   * Extends the current refusal, because after a delay the broker is still reading messages that the client sent before
   * it saw the refusal.
   */
  onDelayed(ms: number): void {
    const refusal = this.#refusal;
    if (refusal !== undefined && refusal.extensions++ < EXTENSIONS_MAX) refusal.untilMs += ms;
  }

  charge(count: number, size: number): void {
    const nowMs = this.#deps.clock.now();
    for (const account of this.accounts) {
      account.messages?.charge(count, nowMs);
      account.chargeBytes(this.client.clientId, size, nowMs);
    }
  }

  chargeFanOut(subscribers: number): void {
    if (subscribers >= SUBSCRIBERS_PER_MESSAGE) this.charge(Math.floor(subscribers / SUBSCRIBERS_PER_MESSAGE), 0);
  }

  /** Charges a message that is about to be stored, or reports it and returns why it is refused. */
  chargeStorage(message: MessageToStore): string | undefined {
    const { bytes, retry } = message;
    const { clock } = this.#deps;
    if (this.#refusal !== undefined && retry !== 'never') {
      const { account, content, untilMs } = this.#refusal;
      if (content === undefined || (clock.now() < untilMs && message.content() !== content))
        return this.#refuse(account, bytes);
      this.#refusal = undefined;
    }
    for (const account of this.accounts) {
      const { stored } = account;
      if (stored === undefined || stored.unchecked >= bytes || stored.remaining(clock.now()) >= bytes) continue;
      // A message that can never fit has no retry to overtake.
      if (retry === 'after reconnecting' || (retry !== 'never' && bytes <= stored.amount)) {
        const content = retry === 'on this connection' ? message.content() : undefined;
        this.#refusal = { account, content, untilMs: clock.now() + REFUSAL_MS, extensions: 0 };
      }
      return this.#refuse(account, bytes);
    }
    for (const { stored } of this.accounts) {
      if (stored !== undefined && stored.unchecked >= bytes) stored.unchecked -= bytes;
      else stored?.charge(bytes, clock.now());
    }
    return undefined;
  }

  /** `accounts` are those that were charged. The connection may have left them. */
  refundStorage(accounts: readonly QuotaAccount[], bytes: number): void {
    for (const { stored } of accounts) stored?.refund(bytes, this.#deps.clock.now());
  }

  #refuse(account: QuotaAccount, bytes: number): string {
    this.#deps.report(account, 'stored_per_day', this.client);
    const { name, limits } = account.quota;
    const { stored_per_day: allowed } = limits;
    if (allowed === undefined || bytes <= (account.stored?.remaining(this.#deps.clock.now()) ?? 0))
      return `the quota ${name} has refused an earlier message, which this one must not overtake; send it again`;
    const cause = bytes > allowed ? 'and this message alone is larger' : 'which is used up; try again later';
    return `the quota ${name} allows ${formatByteSize(allowed)} of stored messages per day, ${cause}`;
  }
}
