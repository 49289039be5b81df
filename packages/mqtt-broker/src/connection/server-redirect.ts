import type { ClientIdentity } from '../access/authorizer.js';
import { utf8Bytes } from '../protocol/encode-utf8.js';
import { TEXT_BYTES_MAX } from '../protocol/packet-writer.js';
import { ReasonCode } from '../protocol/reason-codes.js';

/** Redirects a client to another server (MQTT5 §4.13). MQTT 3 clients get "server unavailable" or are disconnected. */
export interface Redirect {
  /** `now` is 0x9C (use another server), and `always` is 0x9D (server moved). */
  readonly kind: 'now' | 'always';
  /**
   * A space-separated list of servers, such as `broker-2:1883`. If undefined, the client must choose a server itself.
   */
  readonly serverReference?: string | undefined;
}

/** Called for every authenticated client before its session is claimed. Undefined means no redirect. */
export type RedirectHook = (client: ClientIdentity) => Redirect | undefined | Promise<Redirect | undefined>;

/** Validates a hook's result, because untyped JavaScript hooks can return anything. */
export function isRedirect(answer: unknown): answer is Redirect {
  if (typeof answer !== 'object' || answer === null) return false;
  const { kind, serverReference } = answer as Record<string, unknown>; // fields are validated below
  if (kind !== 'now' && kind !== 'always') return false;
  if (serverReference === undefined) return true;
  return typeof serverReference === 'string' && utf8Bytes(serverReference) <= TEXT_BYTES_MAX;
}

export const reasonOfRedirect = ({ kind }: Redirect): ReasonCode =>
  kind === 'now' ? ReasonCode.useAnotherServer : ReasonCode.serverMoved;
