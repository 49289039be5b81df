import { tryEachAddress as tryEach } from '@robustmq/mqtt-broker/client/internal';
import { BridgeError } from '../errors.js';

/** Errors: REFUSED if every address refused, which makes the bridge retry rarely; otherwise UNREACHED. */
export function tryEachAddress<Address, Result>(
  addresses: readonly (readonly [name: string, address: Address])[],
  attempt: (address: Address) => Promise<Result>,
): Promise<Result> {
  return tryEach(addresses, attempt, (errors, message) => {
    if (errors.length === 1 && errors[0] instanceof BridgeError) return errors[0];
    const isRefused = errors.every((error) => error instanceof BridgeError && error.code === 'REFUSED');
    return new BridgeError(isRefused ? 'REFUSED' : 'UNREACHED', message);
  });
}
