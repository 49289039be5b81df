// Tests the guarantees of README.md and the manual with every client program, on servers with existing data.

import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { banWhoIsConnected, CONFIGURED_ACCESS, logInOnce, webSocket } from './access.js';
import { Background } from './background.js';
import type { Composition } from './composition.js';
import { DELIVERY } from './delivery.js';
import { NEWCOMERS } from './newcomers.js';
import { clientPrograms } from './programs.js';
import { sysTopics } from './readings.js';
import type { Scenario, Trial } from './scenario.js';
import { CONFIGURED_TOPICS, delayed } from './topics.js';
import { WILLS } from './wills.js';

const BY_DEFAULT: readonly Scenario[] = [...DELIVERY, ...WILLS, delayed, webSocket, sysTopics, ...NEWCOMERS];
const CONFIGURED: readonly Scenario[] = [...CONFIGURED_TOPICS, ...CONFIGURED_ACCESS];

/** `embedded` has no commands; `in memory` is embedded too, and loses its sessions and messages in a restart. */
export function tryPromises(kind: 'servers' | 'embedded' | 'in memory', start: () => Promise<Composition>): void {
  const clients = clientPrograms();
  let deployment: Composition;
  let background: Background;

  beforeAll(async () => {
    deployment = await start();
    background = await Background.begin(deployment.broker);
  });

  afterAll(async () => {
    await background?.end();
    await Promise.all(clients.map((client) => client.close()));
    await deployment?.stop();
  });

  const trials = (scenarios: readonly Scenario[]) =>
    scenarios.flatMap((scenario, number) =>
      clients
        .filter((client) => scenario.isFor?.(client) ?? true)
        .map((client) => ({ scenario, client, title: `${scenario.name}: ${client.name}`, number })),
    );

  /** Runs all trials concurrently across one restart, and reports each as a test. */
  function afterRestart(scenarios: readonly Scenario[], restart: () => Promise<void>): void {
    const outcomes = new Map<string, Promise<void>>();
    beforeAll(async () => {
      const inTurn = atMost(16);
      const all = trials(scenarios).map(({ scenario, client, title, number }) => {
        const trial: Trial = { client, deployment, name: `t${number}-${clients.indexOf(client)}` };
        return { scenario, trial, title, past: inTurn(async () => scenario.before?.(trial)) };
      });
      await Promise.allSettled(all.map(({ past }) => past));
      await restart();
      for (const { scenario, trial, title, past } of all) {
        const outcome = inTurn(() => past.then(() => scenario.run(trial)));
        outcome.catch(() => {}); // its test reports it
        outcomes.set(title, outcome);
      }
    });
    for (const { title } of trials(scenarios)) it(title, () => outcomes.get(title));
  }

  const compareSessions = () =>
    it('a session on # that was offline throughout receives everything that the connected one received', async () => {
      expect(await background.compare()).toBeGreaterThan(100);
    });

  describe(`with default settings, ${kind === 'in memory' ? 'without a restart' : 'after kill -9'}`, () => {
    afterRestart(BY_DEFAULT, async () => {
      if (kind !== 'in memory') await deployment.killAndRestart();
    });
    if (kind === 'in memory') compareSessions();
  });

  describe('with users, rules and topic settings, after a graceful restart', () => {
    afterRestart(CONFIGURED, async () => {
      await deployment.restartConfigured();
      await logInOnce(deployment.broker);
    });
    if (kind === 'servers')
      it('a ban disconnects connected clients, which can reconnect once it is lifted', () => {
        if (deployment.servers === undefined) throw new TypeError('a ban is a command of servers');
        return banWhoIsConnected(deployment.servers, clients);
      });
  });

  if (kind !== 'in memory') compareSessions();
}

/** Limits the number of concurrent jobs, and starts them in FIFO order. */
function atMost(number: number): (job: () => Promise<void>) => Promise<void> {
  const waiting: (() => void)[] = [];
  let free = number;
  return async (job) => {
    if (free > 0) free--;
    else await new Promise<void>((go) => waiting.push(go));
    try {
      await job();
    } finally {
      const next = waiting.shift();
      if (next) next();
      else free++;
    }
  };
}
