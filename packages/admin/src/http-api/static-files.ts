// Serves the static files of the dashboard.

import { gunzipSync } from 'node:zlib';
import type { HttpHandler } from '@robustmq/node-runtime';
import type { Page } from '@robustmq/roles';

/** Forbids resources from other hosts, and framing by other sites. */
const POLICY = "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'";

export function servePages(pages: readonly Page[]): HttpHandler {
  const known = new Map(pages.map(({ path, type, gzip }) => [path, { type, gzip: Buffer.from(gzip, 'base64') }]));
  return async ({ method, url = '/', headers, socket }, response) => {
    const path = url.split('?')[0] ?? '/';
    const page = known.get(path);
    if (page === undefined || (method !== 'GET' && method !== 'HEAD')) return false;
    const takesGzip = /\bgzip\b/.test(String(headers['accept-encoding'] ?? ''));
    const body = takesGzip ? page.gzip : gunzipSync(page.gzip);
    response.writeHead(200, {
      'content-type': page.type,
      'content-length': body.length,
      ...(takesGzip ? { 'content-encoding': 'gzip' } : {}),
      vary: 'accept-encoding',
      // `/` references the files of this exact version, so browsers must revalidate it. The other files are immutable.
      'cache-control': path === '/' ? 'no-cache' : 'public, max-age=31536000, immutable',
      'content-security-policy': POLICY,
      'referrer-policy': 'no-referrer',
      'x-content-type-options': 'nosniff',
    });
    if (socket.destroyed) return true;
    await new Promise<void>((resolve) => {
      response.once('close', resolve).end(method === 'HEAD' ? undefined : body);
    });
    return true;
  };
}
