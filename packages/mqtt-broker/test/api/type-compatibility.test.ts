// Applications written against the earlier, narrower types must still compile. `pnpm typecheck` checks this file.

import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { type ClientTransport, createBroker, type ListenerOptions } from '@robustmq/mqtt-broker';
import { systemClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';

it('An application reads the host of its own listener, and spreads a configuration with extra keys', async () => {
  const listener: ListenerOptions = { kind: 'tcp', host: '127.0.0.1', port: 0 };
  const withoutHost: ListenerOptions = { kind: 'ws', port: 0 };
  const isOpenToAll = (one: ListenerOptions): boolean => one.host.startsWith('0.');
  const config = {
    name: 'gateway',
    listeners: [listener, withoutHost],
    storage: new MemoryShardStorage({ clock: systemClock }),
  };
  const said: string[] = [];
  const logger = { warn: (line: string) => said.push(line) };
  await using broker = await createBroker({ ...config, meta: createMemoryMeta(), logger });
  expect([isOpenToAll(listener), broker.addresses[0]?.host]).toEqual([false, listener.host]);
  expect(said[0]).toMatch(/no option name/);
});

it('A table has a row for every kind of transport', () => {
  const carriers: Record<ClientTransport['kind'], string> = {
    tcp: 'TCP',
    tls: 'TLS',
    ws: 'WebSocket',
    wss: 'WebSocket and TLS',
    quic: 'QUIC',
    memory: 'memory',
  };
  expect(Object.keys(carriers)).toHaveLength(6);
});
