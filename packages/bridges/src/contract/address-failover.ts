// Failover between the addresses of one target.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { BridgeError } from '../errors.js';

/**
 * Resolves with the first successful attempt. Even a refusal moves on to the next address, because only one server may
 * be misconfigured. Errors: REFUSED if every address refused, which makes the bridge retry rarely; otherwise UNREACHED.
 */
export async function tryEachAddress<Address, Result>(
  addresses: readonly (readonly [name: string, address: Address])[],
  attempt: (address: Address) => Promise<Result>,
): Promise<Result> {
  const namesByReason = new Map<string, string[]>();
  let isRefused = true;
  for (const [name, address] of addresses) {
    try {
      return await attempt(address);
    } catch (error) {
      if (addresses.length === 1 && error instanceof BridgeError) throw error;
      isRefused &&= error instanceof BridgeError && error.code === 'REFUSED';
      const reason = errorMessage(error);
      namesByReason.set(reason, [...(namesByReason.get(reason) ?? []), name]);
    }
  }
  const reasons = Array.from(namesByReason, ([reason, names]) =>
    namesByReason.size === 1 ? reason : `${names.join(', ')}: ${reason}`,
  );
  throw new BridgeError(isRefused ? 'REFUSED' : 'UNREACHED', reasons.join('; '));
}
