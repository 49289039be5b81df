import { inRange } from '@robustmq/stdx/option-ranges';
import { check } from '../contract/argument-validation.js';
import { invalidArgument } from '../contract/errors.js';
import {
  EXTERNAL_OPTIONS,
  type ExternalStorageOptions,
  type ResolvedExternalStorageOptions,
  resolveExternalStorageOptions,
} from '../external-backend/external-options.js';
import { checkServerUrl } from '../external-backend/server-url.js';

export interface PostgresStorageOptions extends ExternalStorageOptions {
  /**
   * `postgres://user:password@host:port/database?sslmode=…`. `no-verify` skips certificate checks, and `disable` turns
   * TLS off. All other modes verify the certificate and host name. Unlike in psql, this includes `require`.
   */
  readonly url: string;
  /** The schema for all tables, created if missing. 1 to 63 characters of `[a-z0-9_]`; default `robustmq`. */
  readonly schema?: string;
  /** The pool size. Default 4, because each shard has one group in flight, and concurrent commits share fsyncs. */
  readonly connectionsMax?: number;
}

export interface ResolvedPostgresStorageOptions extends ResolvedExternalStorageOptions {
  readonly url: string;
  readonly schema: string;
  readonly connectionsMax: number;
}

export function resolvePostgresStorageOptions(given: PostgresStorageOptions): ResolvedPostgresStorageOptions {
  const { url, schema = 'robustmq', connectionsMax = 4 } = given;
  if (!/^postgres(ql)?:\/\/.+/.test(check.string('url', url)))
    throw invalidArgument('a PostgreSQL url must start with postgres://');
  checkServerUrl(url);
  // The name is interpolated into SQL.
  if (!/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(check.string('schema', schema)))
    throw invalidArgument(`schema "${schema}": 1 to 63 of a-z 0-9 _, no digit and no pg_ first`);
  inRange('connectionsMax', connectionsMax, { low: 1, high: 1000 }, invalidArgument);
  return { ...resolveExternalStorageOptions(given), url: withPlainSslMode(url), schema, connectionsMax };
}

/**
 * Normalizes the SSL modes that pg releases interpret differently. `uselibpqcompat=true` selects psql's behavior
 * instead.
 */
function withPlainSslMode(url: string): string {
  return /[?&]uselibpqcompat=true/.test(url)
    ? url
    : url.replace(/(?<=[?&]sslmode=)(prefer|require|verify-ca)(?=&|$)/, 'verify-full');
}

export const POSTGRES_OPTIONS: readonly string[] = ['url', 'schema', 'connectionsMax', ...EXTERNAL_OPTIONS];
