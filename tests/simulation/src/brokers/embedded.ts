// A program that embeds the broker: it is the only user of its storage and metadata.

import { startBroker } from '@robustmq/mqtt-broker';
import { aborted, type BrokerLife, MQTT_PORT } from './broker-program.js';
import { OPTIONS } from './one-at-a-time.js';

export async function embedded({ clock, prng, logger, storage, meta, listen, stop }: BrokerLife): Promise<void> {
  const broker = await startBroker(OPTIONS, { storage, meta, clock, prng, logger });
  listen(MQTT_PORT, (transport) => broker.accept(transport));
  await aborted(stop);
  await broker.close();
}
