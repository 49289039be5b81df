import * as z from 'zod';
import { Role } from './common-fields.js';

export const LoginRequest = z.union([
  z.strictObject({ username: z.string().max(1024), password: z.string().max(1024) }),
  z.strictObject({ code: z.string().max(64).describe('The code after `#in=` in a login URL. Valid for one login.') }),
]);
export type LoginRequest = z.infer<typeof LoginRequest>;

export const CurrentUser = z.object({ username: z.string(), role: Role, serverVersion: z.string() });
export type CurrentUser = z.infer<typeof CurrentUser>;
