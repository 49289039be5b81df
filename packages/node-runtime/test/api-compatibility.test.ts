// Programs that were written when the types had fewer members go on compiling: `pnpm typecheck` reads this file.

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

it('The HTTP server answers with metrics of the program’s own making', async () => {
  const metrics: PrometheusMetrics = { ...nullMetrics, contentType: 'text/plain', expose: async () => 'own_total 1\n' };
  const bind = { host: '127.0.0.1', port: 0 };
  await using server = await startHttpServer(
    { bind },
    { health: new Health({ checks: [] }), metrics, status: () => ({}) },
  );
  const answer = await fetch(`http://127.0.0.1:${server.address.port}/metrics`);
  expect(await answer.text()).toBe('own_total 1\n');
});

it('A main program is called with a context of its test, and passes on its own logger', () => {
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

it('A node answers without the questions of the dashboard', async () => {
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

it('A part of a program changes the level of its log', () => {
  const log = createLogger({
    log: { level: 'info', format: 'json' },
    destination: { isTerminal: false, write: () => {}, flush: () => {} },
  });
  log.child({ part: 'meta' }).setLevel('debug');
  expect(log.level).toBe('debug');
});

it('Credentials may be made without their files', () => {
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
