/**
 * Strips the scheme and host from an HTTP request target. Some proxies and clients send `GET http://host/path`, which a
 * server must accept (RFC 9112, 3.2.2).
 */
export function originForm(target = '/'): string {
  const [all] = /^https?:\/\/[^/?]*/i.exec(target) ?? [];
  if (all === undefined) return target;
  const rest = target.slice(all.length);
  return rest.startsWith('/') ? rest : `/${rest}`;
}
