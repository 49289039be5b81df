#!/usr/bin/env node
// A development server that builds src/ on each page load and proxies the API: node serve.mjs [PORT] [HOST:PORT]
import { readFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { extname } from 'node:path';
import { buildPages } from './build.mjs';

const [port = '3000', server = '127.0.0.1:8080'] = process.argv.slice(2);
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.svg': 'image/svg+xml' };

createServer(async (asked, answer) => {
  if (asked.url.startsWith('/api/')) return forward(asked, answer);
  const path = asked.url === '/' ? '/index.html' : asked.url;
  try {
    if (path === '/index.html') await buildPages();
    const content = readFileSync(new URL(`dist${path}`, import.meta.url));
    answer.writeHead(200, { 'content-type': TYPES[extname(path)], 'content-security-policy': "default-src 'self'" });
    answer.end(content);
  } catch (error) {
    answer.writeHead(404).end(String(error));
  }
}).listen(Number(port), '127.0.0.1', () => console.log(`http://127.0.0.1:${port} with the API of ${server}`));

/** Passes `Host` and `Origin` through unchanged, because the server compares them. */
function forward(asked, answer) {
  const { method, url: path, headers } = asked;
  const [host, serverPort] = server.split(':');
  const passed = request({ host, port: serverPort, method, path, headers }, (answered) => {
    answer.writeHead(answered.statusCode, answered.headers);
    answered.pipe(answer);
  });
  passed.on('error', (error) => answer.writeHead(502).end(String(error)));
  answer.on('close', () => passed.destroy());
  asked.pipe(passed);
}
