/** Returns the key prefix of all session records. The client id follows it. */
export function sessionsPrefix(tenant = 'default'): string {
  return `mqtt/${tenant}/sessions/`;
}
