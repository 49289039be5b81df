import * as z from 'zod';
import { HALF_CHARACTER, isWellFormed, timeInput, toTimestamp, WHOLE_PAGE } from '../api-schemas/common-fields.js';
import { ApiToken, ApiTokenList, CreatedApiToken, Role } from '../api-schemas/index.js';
import { ApiTokenStore, isExpired, type StoredToken, TOKENS_MAX } from './api-token-store.js';
import { itemOperation } from './item-operation.js';
import { type Context, defineOperation } from './operation.js';
import { conflict, invalidField, notFound } from './operation-error.js';
import { pageOf } from './paging.js';
import { presentWarnings } from './user-name-warnings.js';

const name = z
  .string()
  .max(128)
  .min(1, 'must not be empty')
  .refine((text) => !/^\s|\p{Cc}|\s$/u.test(text), 'must not contain control characters, or begin or end with a space')
  .refine(isWellFormed, HALF_CHARACTER)
  .describe('The audit log shows it as `token:NAME`.');

const ById = z.strictObject({ id: name.describe('The id of the token, which is its name.') });

const toApiToken = (token: Omit<StoredToken, 'hash'>, nowMs: number): ApiToken => ({
  id: token.name,
  name: token.name,
  role: token.role,
  createdAt: toTimestamp(token.createdMs),
  createdBy: token.createdBy,
  expiresAt: toTimestamp(token.expiresMs),
  expired: isExpired(token, nowMs),
});

export const listTokens = defineOperation({
  summary: 'Lists API tokens, without their secrets',
  method: 'GET',
  path: '/api-tokens',
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject(WHOLE_PAGE),
  output: ApiTokenList,
  run: async (page, { meta, clock }) => {
    const tokens = (await new ApiTokenStore(await meta()).list()).map((token) => toApiToken(token, clock.wallTime()));
    return pageOf(tokens, page, (token) => token.name);
  },
});

const getToken = itemOperation(listTokens, { noun: 'API token', input: ById, output: ApiToken });

export const createToken = defineOperation({
  summary: 'Creates an API token, and returns its secret once',
  method: 'POST',
  path: '/api-tokens',
  status: 201,
  role: 'admin',
  needs: 'metadata',
  input: z.strictObject({
    name,
    role: Role,
    expiresAt: timeInput.optional().describe('By default, the token is valid until it is revoked.'),
  }),
  output: CreatedApiToken,
  run: async (input, { meta, clock, caller }) => {
    const createdMs = clock.wallTime();
    const expiresMs = input.expiresAt === undefined ? undefined : Date.parse(input.expiresAt);
    const token = { name: input.name, role: input.role, createdMs, createdBy: caller.name, expiresMs };
    if (isExpired(token, createdMs)) throw invalidField('expiresAt', 'must be in the future');
    const created = await new ApiTokenStore(await meta()).create(token);
    if (created === 'exists')
      throw conflict(`The token ${input.name} already exists.`, 'Choose another name, or revoke that token first.');
    if (created === 'too many')
      throw conflict(
        `The cluster has reached its limit of ${TOKENS_MAX} tokens.`,
        'Revoke the tokens that are expired or unused.',
      );
    return { ...toApiToken(token, createdMs), token: created.secret };
  },
  audit: (_, token) =>
    `created the API token ${token.name} with the role ${token.role}${token.expiresAt ? `, until ${token.expiresAt}` : ''}`,
});

export const tokensCreatedBy = async (caller: string, { meta, clock }: Context<'metadata'>): Promise<string[]> =>
  new ApiTokenStore(await meta()).createdBy(caller, clock.wallTime());

/** Tokens outlive their creator's access, because services may depend on them. */
export const remainingTokensWarning = (
  creator: string,
  tokens: readonly string[],
  remedy = 'To revoke one, run `tokens delete NAME`',
): string | undefined =>
  tokens.length === 0
    ? undefined
    : `the API tokens that ${creator} created stay valid: ${tokens.join(', ')}. ${remedy}`;

const descendantWarnings = async (id: string, context: Context<'metadata'>) =>
  presentWarnings([remainingTokensWarning(id, await tokensCreatedBy(`token:${id}`, context))]);

export const revokeToken = defineOperation({
  summary: 'Revokes an API token',
  method: 'DELETE',
  path: '/api-tokens/{id}',
  role: 'admin',
  needs: 'metadata',
  input: ById,
  preview: async (input, context) => {
    await getToken.run(input, context);
    const message = `The token ${input.id} would be revoked, and programs that use it would lose their access.`;
    return { message, wouldDelete: { tokens: 1 }, warnings: await descendantWarnings(input.id, context) };
  },
  run: async (input, context) => {
    const warnings = await descendantWarnings(input.id, context);
    if (!(await new ApiTokenStore(await context.meta()).revoke(input.id)))
      throw notFound(`There is no token ${input.id}.`);
    return { message: `The token ${input.id} is revoked.`, warnings };
  },
  audit: (input) => `revoked the API token ${input.id}`,
});

export const tokenOperations = { listTokens, getToken, createToken, revokeToken };
