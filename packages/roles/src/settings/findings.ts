// The results of validating a broker's settings.

import { RuntimeError } from '@robustmq/node-runtime';
import { rowOf } from '@robustmq/node-runtime/internal';

const LISTED_MAX = 20;

export interface Finding {
  /** An `error` fails a start. With `unusableTls`, a listener starts, but no client can connect. */
  readonly kind: 'error' | 'unusableTls' | 'warning';
  /** The setting or table that has an error. Undefined if it concerns several. */
  readonly setting?: string | undefined;
  readonly message: string;
}

export const isError = ({ kind }: Finding): boolean => kind === 'error';

/** Whether another shared file could correct the error. */
export const isSharedError = (finding: Finding): boolean =>
  isError(finding) && rowOf(finding.setting?.split('.') ?? [])?.owner !== 'node';

/** Errors: CONFIG_INVALID. */
export function refuseIfAny(findings: readonly Finding[]): void {
  if (findings.length === 0) return;
  const messages = findings.slice(0, LISTED_MAX).map(({ message }) => message);
  if (findings.length > LISTED_MAX) messages.push(`and ${findings.length - LISTED_MAX} more errors`);
  throw new RuntimeError('CONFIG_INVALID', messages.join('; '));
}
