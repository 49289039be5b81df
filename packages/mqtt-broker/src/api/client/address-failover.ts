// Failover between the addresses of one target.

import { errorMessage } from '@robustmq/stdx/coded-error';

/**
 * Resolves with the first successful attempt. Even a refusal moves on to the next address, because only one server may
 * be misconfigured. If all fail, rejects with the result of `combine`, which gets a message that names each reason.
 */
export async function tryEachAddress<Address, Result>(
  addresses: readonly (readonly [name: string, address: Address])[],
  attempt: (address: Address) => Promise<Result>,
  combine: (errors: readonly unknown[], message: string) => Error,
): Promise<Result> {
  const namesByReason = new Map<string, string[]>();
  const errors: unknown[] = [];
  for (const [name, address] of addresses) {
    try {
      return await attempt(address);
    } catch (error) {
      errors.push(error);
      const reason = errorMessage(error);
      namesByReason.set(reason, [...(namesByReason.get(reason) ?? []), name]);
    }
  }
  const reasons = Array.from(namesByReason, ([reason, names]) =>
    namesByReason.size === 1 ? reason : `${names.join(', ')}: ${reason}`,
  );
  throw combine(errors, reasons.join('; '));
}
