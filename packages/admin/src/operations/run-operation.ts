// Runs an operation: checks the role, validates the input, applies the effect and writes the audit entry.

import type { Precondition } from '@robustmq/mqtt-broker/access';
import type { z } from 'zod';
import type { Result, Role } from '../api-schemas/index.js';
import { type AuditKind, AuditLog } from './audit-log.js';
import { auditWarning } from './audit-warning.js';
import { type Caller, type Context, hasRole, type Needs, type Operation, type Services } from './operation.js';
import { invalidField, invalidInput, OperationError } from './operation-error.js';

export interface Invocation<Level extends Needs> {
  readonly services: Services<Level>;
  readonly caller: Caller;
  /** By default, a change applies to any revision. */
  readonly precondition?: Precondition | undefined;
}

/** Errors: OperationError, and those of the services; asOperationError() converts them. */
export async function runOperation<Of extends Operation>(
  operation: Of,
  given: z.input<Of['input']>,
  invocation: Invocation<Of['needs']>,
): Promise<z.output<Of['output']>> {
  checkRole(operation.role, invocation.caller);
  const input = parseInput(operation.input, given);
  const failures = new Set<string>();
  const context = contextOf(invocation, failures);
  const output: Pick<Result, 'warnings'> = await operation.run(input, context);
  const change = operation.audit?.(input, output);
  // An error would invite the caller to repeat a change that was made. A read can still be refused.
  if (change !== undefined) await (operation.method === 'GET' ? context.auditFirst : context.audit)(change);
  const result = failures.size === 0 ? output : { ...output, warnings: [...(output.warnings ?? []), ...failures] };
  return result as z.output<Of['output']>; // the output of this operation
}

/** Returns what the operation would do, and changes nothing. Errors: as for runOperation(). */
export async function previewOperation<Of extends Operation>(
  operation: Of,
  given: z.input<Of['input']>,
  invocation: Invocation<Of['needs']>,
): Promise<z.output<Of['previewOutput']>> {
  checkRole(operation.role, invocation.caller);
  if (operation.preview === undefined) throw invalidField('dryRun', 'this operation has no dry run');
  const preview = await operation.preview(parseInput(operation.input, given), contextOf(invocation));
  const wouldDelete = Object.fromEntries(Object.entries(preview.wouldDelete).filter(([, count]) => count > 0));
  return { dryRun: true, ...preview, wouldDelete } as z.output<Of['previewOutput']>; // the preview of this operation
}

/** Adds a warning to `failures` for each audit entry that cannot be written. */
function contextOf(
  { services, caller, precondition = () => {} }: Invocation<Needs>,
  failures = new Set<string>(),
): Context<Needs> {
  const author = { who: caller.name, from: caller.address };
  const write = async (what: string, kind?: AuditKind): Promise<void> =>
    AuditLog.of(await services.meta(), services.clock).add({ ...author, what }, kind);
  const audit = (what: string, kind?: AuditKind): Promise<void> =>
    write(what, kind).catch((error: unknown) => {
      const warning = auditWarning(error);
      failures.add(warning);
      if (!('node' in services)) return;
      const { facts, log } = services.node;
      facts.auditFailures = (facts.auditFailures ?? 0) + 1;
      log.error({ ...author, what }, warning);
    });
  return { ...services, caller, precondition, audit, auditFirst: write };
}

/** Errors: INVALID_REQUEST. */
export function parseInput(schema: z.ZodType, given: unknown): unknown {
  const result = schema.safeParse(given);
  if (!result.success) throw invalidInput(result.error);
  return result.data;
}

/** Errors: UNAUTHENTICATED, PERMISSION_DENIED. */
export function checkRole(role: Role, caller: Pick<Caller, 'name' | 'role'> | undefined): void {
  if (caller === undefined)
    throw new OperationError('UNAUTHENTICATED', 'You are not logged in.', {
      hint: 'Print a login URL on any node: robust-server dashboard',
    });
  if (!hasRole(caller, role))
    throw new OperationError(
      'PERMISSION_DENIED',
      `This requires the role ${role}, but ${caller.name} has the role ${caller.role}.`,
    );
}
