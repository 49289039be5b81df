import { describe, expect, it } from '@jest/globals';
import type { ClientTransport } from '@robustmq/mqtt-broker';
import type { LinkKind } from '@robustmq/mqtt-broker/internal';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { type Link, LinkSelector } from './link-selector.js';
import { MonitoredRoute } from './monitored-route.js';

/** `fails`: the port accepts a connection, but the link does not work, as behind a proxy. */
type Port = 'works' | 'slow' | 'fails' | 'ended' | 'refuses' | 'drops';

const kindOf = ({ peer }: ClientTransport) => peer.address as LinkKind;

function peerWith(grpc: Port, direct: Port) {
  const clock = new ManualClock();
  const ports = { grpc, direct };
  const open = new Set<ClientTransport>();
  const probe = async (kind: LinkKind) => {
    if (ports[kind] === 'drops') await pause(clock, 1_000);
    return ports[kind];
  };
  const link = (kind: LinkKind): Link => ({
    kind,
    address: kind,
    accepts: async () => !['refuses', 'drops'].includes(await probe(kind)),
    async dial() {
      const port = ports[kind];
      if (port === 'drops' || port === 'slow') await pause(clock, 3_000);
      if (port === 'ended') return port;
      if (port !== 'works' && port !== 'slow') throw new Error(port);
      const transport: ClientTransport = Object({
        peer: { address: kind },
        open() {},
        destroy: () => open.delete(transport),
      });
      open.add(transport);
      return transport;
    },
  });
  const refuses = async ({ ip }: { ip: string }) => (await probe(ip as LinkKind)) === 'refuses';
  const selector = new LinkSelector([link('grpc'), link('direct')], { clock, refuses });
  /** Returns the outcome, and how long it took. */
  const dial = async () => {
    const startedMs = clock.now();
    const outcome = selector
      .dial()
      .then(
        (result) => (result === 'refused' ? 'stopped' : kindOf(result)),
        () => 'silent',
      )
      .then((result) => [result, clock.now() - startedMs]);
    await clock.advanceAndSettle(5_000);
    return await outcome;
  };
  const route = () =>
    new MonitoredRoute(selector, { node: 2, clock, log: nullLogger, isHeard: () => true, kindOf, routes: new Set() });
  return { clock, ports, open, selector, dial, route };
}

it.each<[Port, Port, string, number]>([
  ['works', 'works', 'grpc', 0],
  ['slow', 'works', 'grpc', 3_000],
  ['refuses', 'works', 'direct', 0],
  ['drops', 'works', 'direct', 3_000],
  ['drops', 'drops', 'silent', 4_000],
  ['refuses', 'refuses', 'silent', 0],
  ['ended', 'drops', 'stopped', 0],
])('at first, gRPC %s and direct %s: %s after %i ms', async (grpc, direct, outcome, ms) => {
  const { dial, open } = peerWith(grpc, direct);
  expect(await dial()).toEqual([outcome, ms]);
  expect(open.size).toBe(outcome === 'grpc' || outcome === 'direct' ? 1 : 0);
});

it.each<[[Port, Port], [Port, Port], string, number]>([
  [['works', 'works'], ['refuses', 'refuses'], 'stopped', 0],
  [['works', 'drops'], ['refuses', 'drops'], 'stopped', 25],
  [['works', 'works'], ['refuses', 'drops'], 'stopped', 1_000],
  [['works', 'drops'], ['refuses', 'works'], 'direct', 0],
  [['works', 'works'], ['refuses', 'fails'], 'silent', 0],
  [['works', 'works'], ['fails', 'refuses'], 'silent', 0],
  [['works', 'refuses'], ['drops', 'refuses'], 'silent', 3_000],
  [['drops', 'works'], ['works', 'works'], 'direct', 0],
  [['drops', 'works'], ['works', 'refuses'], 'grpc', 0],
  [['drops', 'works'], ['drops', 'refuses'], 'stopped', 25],
  [['fails', 'works'], ['fails', 'refuses'], 'stopped', 0],
])('gRPC and direct change from %j to %j: %s after %i ms', async (before, [grpc, direct], outcome, ms) => {
  const { clock, ports, selector, dial } = peerWith(...before);
  await dial();
  await Promise.all([selector.probeUnusedLink(), clock.advanceAndSettle(1_000)]);
  Object.assign(ports, { grpc, direct });
  expect(await dial()).toEqual([outcome, ms]);
});

describe('a monitored route', () => {
  it.each<[Port, LinkKind]>([
    ['refuses', 'direct'],
    ['works', 'grpc'],
  ])('whose gRPC port %s just after a fallback continues with %s', async (grpc, next) => {
    const peer = peerWith('refuses', 'works');
    const route = peer.route();
    const transport = (await route.dial()) as ClientTransport;
    peer.ports.grpc = grpc;
    route.onConnected(transport);
    expect(route.status).toEqual({ kind: 'direct', isFallback: true, isBlocked: false });
    await peer.clock.advanceAndSettle(0);
    expect(peer.open.has(transport)).toBe(next === 'direct');
    expect(await peer.dial()).toEqual([next, 0]);
  });

  it('is blocked while neither link takes a new connection', async () => {
    const peer = peerWith('works', 'drops');
    const route = peer.route();
    for (const grpc of ['works', 'drops', 'works', 'refuses'] as const) {
      peer.ports.grpc = grpc;
      await peer.clock.advanceAndSettle(25_000);
      expect([grpc, route.status.isBlocked, peer.open.size]).toEqual([grpc, grpc !== 'works', 0]);
    }
  });
});
