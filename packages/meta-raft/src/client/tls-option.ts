// Turns the `tls` option of a node or a client into credentials for mutual TLS.

import { ArgumentChecks } from '@robustmq/stdx/argument-checks';
import { errorMessage } from '@robustmq/stdx/coded-error';
import {
  deriveCertificates,
  type Pem,
  SAMPLE_SECRET,
  SECRET_LENGTH_MIN,
  whyNotDerivable,
} from '@robustmq/stdx/derived-certificates';
import { readTlsFilesSync } from '@robustmq/stdx/tls-files';
import { DEFAULT_CLUSTER_NAME } from '../driver/node-identity-codec.js';
import { MetaError } from '../errors.js';
import type { RpcCredentials } from '../rpc-credentials.js';
import { derivedTlsCredentials, tlsCredentials } from './tls-credentials.js';

/**
 * The certificates for mutual TLS.
 *   - `'from-secret'` derives them from `secret` and `clusterName`, as a server with `--join` does. The secret must
 *     have at least 16 characters.
 *   - `{ ca, cert, key }` are the paths of PEM files, which are read once. A node's certificate must name the host by
 *     which others address it.
 */
export type TlsOption = 'from-secret' | { readonly ca: string; readonly cert: string; readonly key: string };

interface TlsSettings {
  readonly tls?: TlsOption | undefined;
  readonly secret?: string | undefined;
  readonly clusterName?: string | undefined;
  readonly credentials?: RpcCredentials | undefined;
}

interface ResolvedTls {
  /** For outgoing connections. Undefined for plaintext. */
  readonly credentials: RpcCredentials | undefined;
  /** For a server. Undefined without `tls`. */
  readonly certificates: Promise<Pem> | undefined;
}

/** Throws the error of `invalid` if the option or its files are unusable. @internal */
export function resolveTls(
  { tls, secret = '', clusterName = DEFAULT_CLUSTER_NAME, credentials }: TlsSettings,
  invalid: (problem: string) => Error = (problem) => new MetaError('INVALID_ARGUMENT', problem),
): ResolvedTls {
  if (tls === undefined) return { credentials, certificates: undefined };
  if (credentials !== undefined) throw invalid('tls and credentials are both set: remove one of them');
  if (tls === 'from-secret') {
    if (secret.length < SECRET_LENGTH_MIN || secret === SAMPLE_SECRET)
      throw invalid(
        `tls: 'from-secret' needs a secret of at least ${SECRET_LENGTH_MIN} characters, other than the sample of the manual. Generate one: openssl rand -hex 32`,
      );
    const obstacle = whyNotDerivable();
    if (obstacle !== undefined) throw invalid(`${obstacle}. Set tls to the paths { ca, cert, key }`);
    const certificates = deriveCertificates(clusterName, [secret]);
    return { credentials: derivedTlsCredentials(certificates), certificates };
  }
  if (typeof tls !== 'object' || tls === null)
    throw new ArgumentChecks(invalid).error('tls', tls, "'from-secret' or the paths { ca, cert, key }");
  new ArgumentChecks(invalid).known('tls', tls, ['ca', 'cert', 'key']);
  for (const name of ['ca', 'cert', 'key'] as const) {
    // The message omits the value, which may be a private key.
    if (typeof tls[name] !== 'string' || tls[name].includes('-----BEGIN'))
      throw invalid(`tls.${name} must be the path of a PEM file`);
  }
  try {
    const pem = readTlsFilesSync(tls, 'tls') as Pem; // all three paths are set
    return { credentials: tlsCredentials(pem), certificates: Promise.resolve(pem) };
  } catch (error) {
    throw invalid(errorMessage(error));
  }
}
