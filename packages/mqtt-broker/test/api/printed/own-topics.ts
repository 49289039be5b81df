import type { BrokerHooks } from '@robustmq/mqtt-broker';

const isOwn = (username: string | undefined, topic: string): boolean => {
  const [root, owner] = topic.split('/');
  return root === 'users' && username !== undefined && owner === encodeURIComponent(username);
};

export const ownTopics: BrokerHooks = {
  authorizer: {
    mayPublish: ({ username }, topicName) => (isOwn(username, topicName) ? 'allow' : 'deny'),
    maySubscribe: ({ username }, topicFilter) => (isOwn(username, topicFilter) ? 'allow' : 'deny'),
  },
};
