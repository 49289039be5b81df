// The user who is logged in.
import { signal } from '@preact/signals';
import { get, loginEnded, post, Refusal } from './api.js';
import type { Login, LoginRequest, Role } from './contract.js';

/** `undefined` until the server has answered, `null` when nobody is logged in. */
export const login = signal<Login | null | undefined>();
/** Why nobody is logged in, where the server said more than that. */
export const refusedLogin = signal<string | undefined>();

export const ROLES: readonly Role[] = ['view', 'read', 'operate', 'admin'];

loginEnded.addEventListener('ended', () => {
  if (!login.value) return;
  refusedLogin.value = 'You were logged out: the login has expired, or the user has no role any more.';
  login.value = null;
});

/** The page holds what an earlier login has seen, which the next user may not be allowed to see. */
let wasLoggedIn = false;

/** Each role may do what those before it may. */
export function may(role: Role): boolean {
  const mine = login.value?.role;
  return mine !== undefined && ROLES.indexOf(mine) >= ROLES.indexOf(role);
}

/** The first question of the page: a link of the server logs in with its code, which then leaves the address. */
export async function begin(): Promise<void> {
  const code = /^#in=(.+)$/.exec(location.hash)?.[1];
  if (code) history.replaceState(null, '', '#/overview');
  await (code ? logIn({ code: decodeURIComponent(code) }) : ask(get<Login>('/login')));
  // An old link in a browser that is logged in still leads to the dashboard.
  if (code && login.value === null) await ask(get<Login>('/login'), refusedLogin.value);
}

export async function logIn(request: LoginRequest): Promise<void> {
  const isSecond = wasLoggedIn;
  await ask(post<Login>('/login', request));
  if (isSecond && login.value) location.reload();
}

/** Asks for the role again, which an admin may have changed. */
export async function refreshLogin(): Promise<void> {
  const now = await get<Login>('/login').catch(() => undefined); // the live stream reports what fails
  if (now && login.value && now.role !== login.value.role) location.reload();
}

export async function logOut(): Promise<void> {
  await post('/logout', {}).catch(() => undefined);
  login.value = null;
}

async function ask(answer: Promise<Login>, before?: string): Promise<void> {
  try {
    login.value = await answer;
    refusedLogin.value = undefined;
    wasLoggedIn = true;
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    refusedLogin.value = error.code === 'LOGIN_NEEDED' ? before : error.message;
    login.value = null;
  }
}
