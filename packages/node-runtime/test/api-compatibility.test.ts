// Code written against earlier versions of the types must still compile. `pnpm typecheck` checks this file.

import { ChannelCredentials, ServerCredentials } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import {
  createLogger,
  createMetrics,
  Health,
  type PrometheusMetrics,
  type RunContext,
  type RuntimeLogger,
  startHttpServer,
  startRpcServer,
} from '@robustmq/node-runtime';
import { type NodeAnswers, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import type { RpcTls } from '@robustmq/node-runtime/tls';
import { nullLogger } from '@robustmq/stdx/logger';
import { nullMetrics } from '@robustmq/stdx/metrics';

it('The HTTP server accepts a custom metrics implementation', async () => {
  const metrics: PrometheusMetrics = { ...nullMetrics, contentType: 'text/plain', expose: async () => 'own_total 1\n' };
  const bind = { host: '127.0.0.1', port: 0 };
  await using server = await startHttpServer(
    { bind },
    { health: new Health({ checks: [] }), metrics, status: () => ({}) },
  );
  const answer = await fetch(`http://127.0.0.1:${server.address.port}/metrics`);
  expect(await answer.text()).toBe('own_total 1\n');
});

it('A main function accepts a custom context and logger', () => {
  const stopping = new AbortController();
  const log: RuntimeLogger = { ...nullLogger, level: 'info', child: () => log, flush: () => {} };
  const adopted: unknown[] = [];
  const context: RunContext = {
    environment: { settings: {}, noColor: true, debug: false },
    stopSignal: stopping.signal,
    shutdownRequested: async () => ({ kind: 'signal', signal: 'SIGTERM' }),
    fail: () => {},
    adopt: (parts) => adopted.push(parts.log),
  };
  context.adopt({ log });
  expect(adopted).toEqual([log]);
});

it('A node service works without the dashboard handler', async () => {
  const options = { bind: { host: '127.0.0.1', port: 0 }, services: [], closeDeadlineMs: 0 };
  const answers: NodeAnswers = {
    broker: () => Promise.reject(new Error('it has no broker')),
    clients: () => ({ total: 0, clients: [] }),
    change: async () => {},
  };
  await using server = await startRpcServer(options, { health: new Health({ checks: [] }), answers });
  const calls = new NodeCalls({ secret: undefined, credentials: undefined });
  const asked = calls.ask(`127.0.0.1:${server.address.port}`, { question: 'topics', input: {} }, 1);
  await expect(asked).rejects.toMatchObject({
    code: 'NO_ANSWER',
    message: 'its version does not support this request',
  });
});

it('A component changes the level of its logger', () => {
  const log = createLogger({
    log: { level: 'info', format: 'json' },
    destination: { isTerminal: false, write: () => {}, flush: () => {} },
  });
  log.child({ part: 'meta' }).setLevel('debug');
  expect(log.level).toBe('debug');
});

it('Credentials can be created without their files', () => {
  const tls: RpcTls = { server: ServerCredentials.createInsecure(), client: ChannelCredentials.createInsecure() };
  expect(Object.keys(tls)).toEqual(['server', 'client']);
});

it('Members that were added later are used without a check for undefined', () => {
  const metrics: PrometheusMetrics = createMetrics();
  metrics.part().end();
  const log: RuntimeLogger = createLogger({
    log: { level: 'info', format: 'json' },
    destination: { isTerminal: false, write: () => {}, flush: () => {} },
  });
  log.setLevel('warn');
  expect(log.level).toBe('warn');
});
