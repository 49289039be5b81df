// The login state.
import { signal } from '@preact/signals';
import { asWarning } from '../format.js';
import { get, loginEnded, post, RequestError } from './api-client.js';
import type { CurrentUser, LoginRequest, Role } from './api-types.js';

/** `undefined` until the server has responded, `null` if the user is not logged in. */
export const login = signal<CurrentUser | null | undefined>();
/** The reason why the login failed or ended, if the server gave one. */
export const loginError = signal<string | undefined>();

export const ROLES: readonly Role[] = ['view', 'read', 'operate', 'admin'];

loginEnded.addEventListener('ended', () => {
  if (!login.value) return;
  loginError.value = 'You were logged out: your login expired, or your password or role was changed.';
  login.value = null;
});

/** Whether the page holds data from an earlier login. The next user may not be allowed to see that data. */
let wasLoggedIn = false;

/** Whether the user has at least this role. Each role includes the permissions of the previous ones. */
export function hasRole(role: Role): boolean {
  const mine = login.value?.role;
  return mine !== undefined && ROLES.indexOf(mine) >= ROLES.indexOf(role);
}

/** Restores the login, or logs in with the code of a login link and removes the code from the URL. */
export async function initLogin(): Promise<void> {
  const code = /^#in=(.+)$/.exec(location.hash)?.[1];
  if (code) history.replaceState(null, '', '#/overview');
  await (code ? logIn({ code: decodeURIComponent(code) }) : applyLogin(get<CurrentUser>('/whoami')));
  // An expired link still opens the dashboard if the browser is already logged in.
  if (code && login.value === null) await applyLogin(get<CurrentUser>('/whoami'), loginError.value);
}

export async function logIn(request: LoginRequest): Promise<void> {
  const isSecond = wasLoggedIn;
  await applyLogin(post<CurrentUser>('/login', request));
  if (isSecond && login.value) location.reload();
}

/** Reloads the page if an admin has changed the user's role. */
export async function refreshLogin(): Promise<void> {
  const now = await get<CurrentUser>('/whoami').catch(() => undefined); // the live stream reports failures
  if (now && login.value && now.role !== login.value.role) location.reload();
}

/** Only the server can remove the cookie, so the login lasts until it has responded. */
export async function logOut(): Promise<void> {
  const { warnings } = await post<{ warnings?: string[] }>('/logout').catch((error: RequestError) => {
    throw new RequestError({ status: error.status, detail: `You are still logged in. ${error.message}` });
  });
  loginError.value = warnings?.map(asWarning).join(' ');
  login.value = null;
}

async function applyLogin(response: Promise<CurrentUser>, before?: string): Promise<void> {
  try {
    login.value = await response;
    loginError.value = undefined;
    wasLoggedIn = true;
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    loginError.value = error.code === 'UNAUTHENTICATED' ? before : error.message;
    login.value = null;
  }
}
