// Loaded with --import: on SIGUSR2, every listening socket gets accept(2) errors, as Node reports them.

import { Server } from 'node:net';

const servers = new Set();
const { listen } = Server.prototype;
Server.prototype.listen = function (...args) {
  servers.add(this);
  return listen.apply(this, args);
};

process.on('SIGUSR2', () => {
  const listening = [...servers].filter((server) => server.listening);
  for (const server of [...listening, ...listening]) server.emit('error', new Error('accept ENOBUFS'));
  process.stderr.write(`${JSON.stringify({ msg: 'accepts failed', count: listening.length })}\n`);
});
