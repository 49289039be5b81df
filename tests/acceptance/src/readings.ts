// Scenarios for the statistics that a broker publishes over MQTT.

import { expect } from '@jest/globals';
import type { Message } from './inbox.js';
import type { Scenario } from './scenario.js';

export const sysTopics: Scenario = {
  name: '$SYS reports the version and the number of connected clients',
  async run({ client, deployment: { broker } }) {
    const listener = await client.listen(broker, { filters: ['$SYS/#'] });
    const says = async (topic: string, wanted: RegExp) => {
      const isIt = (message: Message) => message.topic === `$SYS/broker/${topic}` && wanted.test(message.payload);
      expect((await listener.inbox.until((messages) => messages.some(isIt))).find(isIt)).toBeDefined();
    };
    await says('version', /^RobustMQ \d+\.\d+\.\d+/);
    await says('uptime', /^\d+ seconds$/);
    await says('clients/connected', /^[1-9]\d*$/); // 0 at startup, then updated every ten seconds
    await listener.leave();
  },
};
