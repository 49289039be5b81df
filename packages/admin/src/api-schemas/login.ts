// POST /login, GET /login, POST /logout.

import * as z from 'zod';
import { Role } from './common-fields.js';

/** `POST /login`: either the code from a login URL (`/#in=7Q4M-X2KD`), or a user name and password. */
export const LoginRequest = z.union([
  z.strictObject({ code: z.string().max(64).describe('The code after `#in=` in the login URL. Valid for one login.') }),
  z.strictObject({ name: z.string().max(1024), password: z.string().max(1024) }),
]);
export type LoginRequest = z.infer<typeof LoginRequest>;

/**
 * The response of `POST /login` and `GET /login`. POST also sets the cookie, and the dashboard calls GET on load.
 * Without a login, the status is 401 LOGIN_NEEDED.
 */
export const Login = z.object({
  name: z.string().describe('The name of the logged-in user. `admin` after a login by URL.'),
  role: Role,
  version: z.string().describe('The version of the responding server, such as 1.4.0.'),
});
