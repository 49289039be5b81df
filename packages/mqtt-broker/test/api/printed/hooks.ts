import type { BrokerHooks } from '@robustmq/mqtt-broker';

export const hooks: BrokerHooks = {
  onConnect: ({ username }, { will, userProperties }) => {
    if (will !== undefined) return 'deny'; // a will would bypass onPublish
    return username === undefined && !userProperties.some(([name]) => name === 'invitation') ? 'deny' : 'allow';
  },
  onPublish: async (message, { clientId }) => {
    if (message.payload.length === 0) return 'deny';
    return { properties: { ...message.properties, userProperties: [['from', clientId]] } };
  },
  onSubscribe: ({ topicFilter }) => (topicFilter === '#' ? 'deny' : { retainAsPublished: true }),
  onDeliver: ({ topicName }, { peer }) => (topicName.startsWith('local/') && peer.scope === 'remote' ? 'drop' : 'send'),
};
