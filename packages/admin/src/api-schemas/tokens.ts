import * as z from 'zod';
import { listOf, Role, timestamp } from './common-fields.js';

export const ApiToken = z.object({
  id: z.string().describe('Equal to the name.'),
  name: z.string(),
  role: Role,
  createdAt: timestamp,
  createdBy: z.string(),
  expiresAt: timestamp.optional().describe('Absent if the token never expires.'),
  expired: z.boolean(),
});
export type ApiToken = z.infer<typeof ApiToken>;

export const ApiTokenList = listOf(ApiToken).describe('Sorted by name.');
export type ApiTokenList = z.infer<typeof ApiTokenList>;

export const CreatedApiToken = ApiToken.extend({
  token: z.string().describe('The secret for `Authorization: Bearer`. It cannot be retrieved again.'),
  warnings: z.array(z.string()).optional(),
});
export type CreatedApiToken = z.infer<typeof CreatedApiToken>;
