// POST /login, GET /login, POST /logout.

import * as z from 'zod';
import { Role } from './fields.js';

/** `POST /login`: either the code from a login URL (`/#in=7Q4M-X2KD`), or a user name and password. */
export const LoginRequest = z.union([
  z.strictObject({ code: z.string().max(64).describe('What stands behind `#in=` in the link. Good for one login.') }),
  z.strictObject({ name: z.string().max(1024), password: z.string().max(1024) }),
]);
export type LoginRequest = z.infer<typeof LoginRequest>;

/**
 * The response of `POST /login`, which also sets the cookie, and of `GET /login`, which the dashboard calls on load.
 * Without a login the status is 401 LOGIN_NEEDED.
 */
export const Login = z.object({
  name: z.string().describe('Who is logged in. `admin` for who came by a link.'),
  role: Role,
  version: z.string().describe('The version of the server that answered, such as 1.4.0.'),
});
export type Login = z.infer<typeof Login>;
