import { AddressSet } from '@robustmq/stdx/address-set';
import { MqttError } from '../../protocol/errors.js';

/** The addresses and networks that an option lists. */
export class TrustedAddressSet extends AddressSet {
  /** Errors: INVALID_OPTION for an invalid address or network. */
  constructor(networks: readonly string[]) {
    super(networks, (message) => new MqttError('INVALID_OPTION', message));
  }
}
