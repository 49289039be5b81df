// The `tokens` commands.

import { RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { durationAmbiguity, parseDuration } from '@robustmq/stdx/duration';
import type { ApiToken } from '../api-schemas/index.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';
import { asLine } from './node-commands.js';
import { columns, timeText } from './text-output.js';

const NAME_ARG = { name: { type: 'string', demandOption: true, describe: 'the name of the token' } } as const;
const LIFETIME_MS_MAX = 100 * 365 * 86_400_000;

const operations = () => import('../operations/tokens.js');

export const tokenCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'tokens add <name>',
    about: 'create an API token, and print its secret once',
    args: NAME_ARG,
    flags: {
      role: {
        type: 'string',
        choices: ['view', 'read', 'operate', 'admin'] as const,
        demandOption: true,
        describe: 'what the token may do, as for a dashboard user',
      },
      expires: {
        type: 'string',
        describe: 'a duration such as 12h or 90d, or a time such as 2030-01-31T00:00:00Z; never if omitted',
      },
    },
    examples: [{ typed: 'tokens add deploy --role admin --expires 90d', does: 'print a token for 90 days' }],
    run: async ({ name, role, expires }, { client, result, remark }) => {
      const expiresAt = expires === undefined ? undefined : expiryOf(expires);
      const output = await client.call((await operations()).createToken, { name, role, expiresAt });
      result(output, output.token);
      remark('store this token now: it cannot be shown again');
    },
  }),
  serverCommand({
    typed: 'tokens list',
    about: 'list the API tokens, without their secrets',
    examples: [{ typed: 'tokens list', does: 'show the role and the expiry of each token' }],
    run: async (_, { client, result, remark }) => {
      const output = await client.call((await operations()).listTokens, { limit: 1000 });
      const rows = output.items.map(cellsOf);
      result(output, rows.length === 0 ? [] : columns([['NAME', 'ROLE', 'EXPIRES', 'CREATED', 'BY'], ...rows]));
      if (rows.length === 0) remark('no tokens');
    },
  }),
  serverCommand({
    typed: 'tokens delete <name>',
    about: 'revoke an API token on all nodes',
    args: NAME_ARG,
    flags: PREVIEW_FLAGS,
    examples: [{ typed: 'tokens delete deploy', does: 'also closes its event streams' }],
    run: async ({ name }, { client, report }) =>
      report(await client.call((await operations()).revokeToken, { id: name }), asLine),
  }),
];

/** The operation validates a time. */
function expiryOf(given: string): string {
  if (/^\d{4}-/.test(given)) return given;
  const ms = parseDuration(given) ?? 0;
  if (ms > 0 && ms <= LIFETIME_MS_MAX) return new Date(systemClock.wallTime() + ms).toISOString();
  const advice = durationAmbiguity(given) ?? 'omit the flag for a token that never expires';
  throw new RuntimeError(
    'USAGE',
    `--expires "${given}" is neither a duration, such as 90d, nor an RFC 3339 time; ${advice}`,
  );
}

const cellsOf = ({ name, role, createdAt, createdBy, expiresAt, expired }: ApiToken): string[] => [
  name,
  role,
  expiresAt === undefined ? 'never' : `${timeText(expiresAt)}${expired ? ' (expired)' : ''}`,
  timeText(createdAt),
  createdBy,
];
