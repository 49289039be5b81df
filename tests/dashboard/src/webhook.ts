import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

/** Starts the target of a bridge. It answers with `state.status`, or not at all while that is 0. */
export async function startWebhook() {
  const state = { status: 200, accepted: new Set<string>() };
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => undefined);
    if (request.method === 'POST' && state.status === 200 && body !== undefined) state.accepted.add(body);
    if (state.status !== 0) response.writeHead(state.status).end(state.status === 400 ? `unknown part ${body}` : '');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    state,
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/alarms`,
    close: async () => server.close().closeAllConnections(),
  };
}
