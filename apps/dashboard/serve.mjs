#!/usr/bin/env node
// A development server that builds src/ on each page load and proxies the API: node serve.mjs [PORT] [HOST:PORT]
import { readFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { extname } from 'node:path';
import { buildPages } from './build.mjs';

const [port = '3000', server = '127.0.0.1:8080'] = process.argv.slice(2);
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.svg': 'image/svg+xml' };

createServer(async (incoming, response) => {
  if (incoming.url.startsWith('/api/')) return forward(incoming, response);
  const path = incoming.url === '/' ? '/index.html' : incoming.url;
  try {
    if (path === '/index.html') await buildPages();
    const content = readFileSync(new URL(`dist${path}`, import.meta.url));
    response.writeHead(200, { 'content-type': TYPES[extname(path)], 'content-security-policy': "default-src 'self'" });
    response.end(content);
  } catch (error) {
    response.writeHead(404).end(String(error));
  }
}).listen(Number(port), '127.0.0.1', () => console.log(`http://127.0.0.1:${port} with the API of ${server}`));

/** Passes `Host` and `Origin` through unchanged, because the server compares them. */
function forward(incoming, response) {
  const { method, url: path, headers } = incoming;
  const [host, serverPort] = server.split(':');
  const proxied = request({ host, port: serverPort, method, path, headers }, (upstream) => {
    response.writeHead(upstream.statusCode, upstream.headers);
    upstream.pipe(response);
  });
  proxied.on('error', (error) => response.writeHead(502).end(String(error)));
  response.on('close', () => proxied.destroy());
  incoming.pipe(proxied);
}
