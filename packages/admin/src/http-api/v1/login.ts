import * as z from 'zod';
import { Login, LoginRequest } from '../../api-schemas/index.js';
import type { LoginApi } from '../login.js';
import { defineRoute } from '../route.js';

export const loginRoutes = ({ logIn, logOut }: LoginApi, version: string) => [
  defineRoute({
    method: 'POST',
    path: '/login',
    role: undefined,
    summary: 'Logs in and sets a cookie that is valid for 12 hours',
    input: LoginRequest,
    output: Login,
    handle: async (given, exchange) => {
      const { name, role } = await logIn(given, exchange);
      return { name, role, version };
    },
  }),
  defineRoute({
    method: 'GET',
    path: '/login',
    role: 'view',
    summary: 'Returns the logged-in user',
    input: z.strictObject({}),
    output: Login,
    handle: async (_, { caller: { name, role } }) => ({ name, role, version }),
  }),
  defineRoute({
    method: 'POST',
    path: '/logout',
    role: undefined,
    summary: 'Logs out and removes the cookie',
    input: z.strictObject({}),
    output: z.object({}),
    handle: async (_, exchange) => logOut(exchange).then(() => ({})),
  }),
];
