// A program that embeds the broker: it is the only user of its storage and metadata.

import { startBroker } from '@robustmq/mqtt-broker/internal';
import { aborted, type BrokerLife, MQTT_PORT } from './broker-program.js';
import { optionsOf } from './one-at-a-time.js';

export async function embedded(life: BrokerLife): Promise<void> {
  const { clock, prng, logger, storage, meta, listen, stop } = life;
  const broker = await startBroker(optionsOf(life), {
    storage,
    meta,
    clock,
    prng,
    logger,
    ...life.overrides?.deps,
  });
  life.shards?.onStarted(life, broker);
  life.rewinder?.onStarted(life, broker);
  life.overrides?.onStarted(broker);
  listen(MQTT_PORT, (transport) => broker.accept(transport));
  await aborted(stop);
  await broker.close();
}
