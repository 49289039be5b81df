import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nullLogger } from '@robustmq/stdx/logger';
import { WebSocket } from 'ws';
import { OpenSocketLimiter } from '../../src/limits/open-socket-limiter.js';
import { resolveListener } from '../../src/network/transport/listener-options.js';
import { openListener } from '../../src/network/transport/open-listener.js';

it('an invalid frame of a WebSocket that is dropped before it is read raises no uncaught error', async () => {
  const emit = jest.spyOn(WebSocket.prototype, 'emit');
  const listener = await openListener(resolveListener({ kind: 'ws', host: '127.0.0.1', port: 0 }, 'listener'), {
    clock: systemClock,
    logger: nullLogger,
    connectTimeoutMs: 60_000,
    packetBytes: { afterConnect: 100, beforeConnect: 100 },
    sockets: new OpenSocketLimiter(9, () => {}),
    refusals: { log: () => {} },
    limitReporter: { report: () => {} },
    accept: (transport) => transport.destroy(),
  });
  const headers = `Host: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==`;
  const client = connect(listener.port, '127.0.0.1').resume();
  client.write(`GET /mqtt HTTP/1.1\r\n${headers}\r\n\r\nnot a frame`);
  await once(client, 'close').catch(() => {});
  await until(() => emit.mock.calls.some(([event]) => event === 'close' || event === 'error'));
  await listener.close();
  expect(emit.mock.results.filter(({ type }) => type === 'throw')).toEqual([]);
});
