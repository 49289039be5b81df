// What most programs use, in the order in which they need it. The reference lists these names first.

const BROKER = ['publish', 'subscribe', 'work', 'consume', 'close', 'queues', 'addresses', 'attachWebSocket', 'stats'];
const BROKER_OPTIONS = ['directory', 'port', 'host', 'listeners', 'auth', 'hooks', 'logger', 'engine', 'limits'];

/** The declarations of an entry point, or the members of a declaration. */
const COMMON = new Map(
  Object.entries({
    'mqtt-broker': [
      'createBroker',
      'CreateBrokerOptions',
      'Broker',
      'ApplicationMessage',
      'WorkOptions',
      'WorkContext',
      'BrokerHooks',
      'AuthOptions',
    ],
    'mqtt-broker/testing': ['TestBroker', 'TestClient'],
    cluster: ['createClusterBroker', 'ClusterBrokerOptions', 'ClusterBroker'],
    'journal-engine': ['startJournal', 'StartJournalOptions', 'RunningJournal'],
    'meta-raft': ['startMeta', 'StartMetaOptions', 'MetaClient'],
    'meta-raft/client': ['connectMeta', 'followPrefix', 'campaign', 'observeLeader'],
    'storage-adapter': ['ShardStorage', 'MemoryShardStorage', 'LevelShardStorage'],
    Broker: BROKER,
    CreateBrokerOptions: BROKER_OPTIONS,
    EngineOptions: ['queues', 'streams', 'messageRetentionMs', 'messageRetentionTotalBytes', 'sessionExpirySecondsMax'],
    ClusterBroker: [...BROKER, 'health', 'closeWhenSafe'],
    ClusterBrokerOptions: ['nodeId', 'peers', 'secret', ...BROKER_OPTIONS],
  }),
);

export const isCommon = (parent, { name }) => COMMON.get(parent)?.includes(name) ?? false;

/** Moves the common children of `parent` to the front. The others keep their order. */
export function commonFirst(parent, children) {
  const common = (COMMON.get(parent) ?? []).flatMap((name) => {
    const found = children.filter((child) => child.name === name);
    if (found.length === 0) throw new Error(`${parent} has no ${name}: correct tools/api-docs/common-first.mjs`);
    return found;
  });
  return [...common, ...children.filter((child) => !common.includes(child))];
}
