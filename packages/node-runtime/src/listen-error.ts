import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Address, formatAddress } from './config/address.js';
import { RuntimeError } from './errors.js';

export interface ListenFailure {
  /** The component that failed to listen, such as `the HTTP server`. */
  readonly what: string;
  readonly address: Address;
  /** The key of the setting to change. */
  readonly setting: string;
  /** @internal The system's error code, if the error is not the system's own. */
  readonly errno?: string | undefined;
}

const PORT_MAX = 65_535;

/** Formats a `--set` flag for a bind address. IPv6 addresses are quoted, because shells expand brackets. */
export function bindFlag(setting: string, address: Address): string {
  const flag = `${setting}=${formatAddress(address)}`;
  return `--set ${flag.includes('[') ? `'${flag}'` : flag}`;
}

/** Converts a listen failure to an error that names the address and the setting to change. */
export function listenError(thrown: unknown, { what, address, setting, errno }: ListenFailure): RuntimeError {
  const at = formatAddress(address);
  const text = errorMessage(thrown);
  // grpc-js has the code only in its text.
  const hasCode = (code: string): boolean => errno === code || text.includes(code);
  const because = { cause: thrown };
  if (hasCode('EADDRINUSE')) {
    const other = { host: address.host, port: (address.port % PORT_MAX) + 1 };
    const advice = `Stop the other process (ss -ltnp shows it), or choose another port: ${bindFlag(setting, other)}`;
    return new RuntimeError('PORT_IN_USE', `${what} cannot listen on ${at}: the port is in use. ${advice}`, because);
  }
  if (hasCode('EACCES')) {
    const advice = `Set ${setting} to a port above 1023, or allow this user to listen there`;
    return new RuntimeError(
      'ADDRESS_UNUSABLE',
      `${what} may not listen on ${at}: permission denied. ${advice}`,
      because,
    );
  }
  const advice = `Set ${setting} to an address of this machine`;
  return new RuntimeError('ADDRESS_UNUSABLE', `${what} cannot listen on ${at}: ${text}. ${advice}`, because);
}
