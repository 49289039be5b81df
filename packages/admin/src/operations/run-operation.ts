// Runs an operation: checks the role, validates the input, applies the effect and writes the audit entry.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { z } from 'zod';
import { Role } from '../api-schemas/v2/index.js';
import { type AuditKind, AuditLog } from './audit-log.js';
import type { Caller, Context, Needs, Operation, Services } from './operation.js';
import { invalidField, invalidInput, OperationError } from './operation-error.js';

export interface Invocation<Level extends Needs> {
  readonly services: Services<Level>;
  readonly caller: Caller;
}

/** Errors: OperationError, and those of the services; asOperationError() converts them. */
export async function runOperation<Of extends Operation>(
  operation: Of,
  given: z.input<Of['input']>,
  invocation: Invocation<Of['needs']>,
): Promise<z.output<Of['output']>> {
  checkRole(operation.role, invocation.caller);
  const input = parseInput(operation.input, given);
  const output = await operation.run(input, contextOf(invocation));
  const change = operation.audit?.(input, output);
  if (change !== undefined)
    await writeAuditEntry(change, invocation).catch((error: unknown) => {
      const detail = `The change was made, but could not be written to the audit log: ${errorMessage(error)}`;
      throw new OperationError('UNAVAILABLE', detail);
    });
  return output as z.output<Of['output']>; // the output of this operation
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

const contextOf = (invocation: Invocation<Needs>): Context<Needs> => ({
  ...invocation.services,
  caller: invocation.caller,
  audit: (what, kind) => writeAuditEntry(what, invocation, kind),
});

/** Errors: UNAVAILABLE; MetaError. */
async function writeAuditEntry(
  what: string,
  { services, caller }: { readonly services: Services<'metadata'>; readonly caller: Caller },
  kind?: AuditKind,
): Promise<void> {
  await new AuditLog(await services.meta(), services.clock).add({ who: caller.name, from: caller.address, what }, kind);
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
  const rank = (one: Role) => Role.options.indexOf(one);
  if (rank(caller.role) < rank(role))
    throw new OperationError(
      'PERMISSION_DENIED',
      `This requires the role ${role}, but ${caller.name} has the role ${caller.role}.`,
    );
}
