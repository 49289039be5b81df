// Active-active brokers: mqtt.cluster.brokers = many.

import type { ClientTransport } from '@robustmq/mqtt-broker';
import { type BrokerClusterOptions, startBroker } from '@robustmq/mqtt-broker/internal';
import { closeWhenLost } from '@robustmq/roles/testing';
import { pause } from '@robustmq/stdx/pause';
import { aborted, type BrokerLife, MQTT_PORT } from './broker-program.js';
import { optionsOf } from './one-at-a-time.js';

const BROKERS_PORT = 7000;
/** A client that has not left after this time is disconnected. */
const EMPTIED_MS_MAX = 2_000;

/** Runs the broker as a server does. */
export async function sideBySide(life: BrokerLife): Promise<void> {
  const { node, clock, prng, logger, storage, meta } = life;
  const lost = new AbortController();
  const place: BrokerClusterOptions = {
    clusterName: 'simulated',
    nodeId: node,
    address: String(node),
    secret: '',
    unconfirmedBytesMax: 1 << 20,
    onLost: (error) => lost.abort(error),
    network: {
      onTransport: (accept) => life.listen(BROKERS_PORT, accept),
      dial: async (address): Promise<ClientTransport | 'refused'> => {
        try {
          return await life.dial({ to: Number(address), port: BROKERS_PORT });
        } catch (error) {
          if (String(error).includes('refuses')) return 'refused';
          throw error;
        }
      },
    },
  };
  const ended = aborted(lost.signal);
  const stopped = aborted(life.stop);
  const start = async () => {
    const options = optionsOf(life);
    const engine = {
      ...options.engine,
      streams: life.streams?.of(node) ?? options.engine.streams,
    };
    const started = await startBroker(
      { ...options, engine },
      {
        ...life.overrides?.deps,
        cluster: place,
        batchSessionWrites: life.batchSessionWrites === true,
        servesDuringAdoption: true,
        storage,
        meta,
        sessions: meta,
        clock,
        prng,
        logger,
      },
    );
    closeWhenLost({ lost: lost.signal }, started, logger);
    return started;
  };
  const broker = await Promise.race([start(), ended, stopped]);
  if (broker === undefined) return;
  life.streams?.onStarted(life, broker);
  life.shards?.onStarted(life, broker);
  life.rewinder?.onStarted(life, broker);
  life.overrides?.onStarted(broker);
  life.listen(MQTT_PORT, (transport) => broker.accept(transport));
  await Promise.race([ended, stopped]);
  if (lost.signal.aborted) return;
  const isEmpty = new AbortController();
  const emptied = broker.drain({ delayMs: 200, durationMs: 500 }).finally(() => isEmpty.abort());
  await Promise.race([ended, emptied, pause(clock, EMPTIED_MS_MAX, isEmpty.signal)]);
  await Promise.race([ended, broker.close()]);
}
