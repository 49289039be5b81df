// Guards the commands that replace a user. Customers often choose the same names, such as `gateway`. So a command that
// does not repeat the claims of an existing user needs a confirmation, also in a script.

import type { Claims } from '@robustmq/mqtt-broker/access';
import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED } from '@robustmq/roles';
import type { z } from 'zod';
import type { User } from '../api-schemas/index.js';
import { hasCode } from '../client/admin-client.js';
import type { Operation } from '../operations/operation.js';
import { userOperations } from '../operations/users.js';
import { formatClaims, repeatsClaims } from './claim-flags.js';
import type { CommandContext } from './command-context.js';

interface ConsentFlags {
  readonly yes?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
}

export interface UserChange {
  readonly existing: User | undefined;
  /** Like AdminClient.call(), but always asks if the claims are not repeated. Errors: DECLINED. */
  call<Of extends Operation>(operation: Of, input: z.input<Of['input']>): Promise<z.output<Of['output']>>;
}

/** Errors: USAGE if the change needs a confirmation, and the command can get none. */
export async function beginUserChange(
  { username, claims = {} }: { readonly username: string; readonly claims?: Claims },
  flags: ConsentFlags,
  context: CommandContext,
): Promise<UserChange> {
  const { client, confirm } = context;
  const existing = await client.call(userOperations.getUser, { username }).catch((error: unknown) => {
    if (!hasCode(error, 'NOT_FOUND')) throw error;
    return undefined;
  });
  const question = repeatsClaims(claims, existing?.claims)
    ? undefined
    : questionAbout(describeExisting(username, existing?.claims), flags, context);
  return {
    existing,
    call: async (operation, input) => {
      if (question === undefined) return client.call(operation, input);
      await confirm(async () => {
        const { message, warnings = [] } = await client.preview(operation, input);
        return [question, message, ...warnings].join('\n');
      });
      return client.callConfirmed(operation, input);
    },
  };
}

export const describeExisting = (username: string, claims: Claims | undefined): string =>
  `the user ${username} exists with the claims ${formatClaims(claims)}, and may belong to another customer`;

/** Returns what the terminal must ask about, if anything. Errors: USAGE. */
export function questionAbout(
  conflict: string,
  { yes, dryRun }: ConsentFlags,
  { asks, remark }: Pick<CommandContext, 'asks' | 'remark'>,
): string | undefined {
  if (dryRun) remark(`warning: ${conflict}`);
  if (yes || dryRun) return undefined;
  if (asks) return `warning: ${conflict}`;
  throw new RuntimeError(
    'USAGE',
    `${conflict}: use another name, repeat those claims, or confirm with --yes; ${NOTHING_CHANGED}`,
  );
}
