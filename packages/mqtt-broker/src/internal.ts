// The parts of the broker that only the server needs: its plug-in host, its settings and its list of losses.

export { claimsIn, parseConfiguredRule } from './access/acl-rule.js';
export type { LoginClaims, PendingInput, PreviousRules } from './access/auth-options.js';
export { checkBan } from './access/ban-record-codec.js';
export { DUMMY_HASH } from './access/password-hash.js';
export type { AccessDifferences } from './access/peer-access.js';
export { DUMMY_VERIFIER } from './access/scram-verifier.js';
export { installPlugins } from './aedes/plugin-chaining.js';
export { currentPlugin, passedErrors, runAsPlugin } from './aedes/plugin-context.js';
export { BROKER_VERSION } from './broker-version.js';
export { findOptionProblems, type OptionProblem } from './check-broker-options.js';
export type { GrpcEndpoint } from './cluster/broker-list.js';
export { type BrokerAddresses, hangUp, type LinkKind, type LinkStatus, type PeerRoute } from './cluster/peer-route.js';
export type { GivenStores } from './default-stores.js';
export { resolveEngineOptions } from './engine-api/engine-options.js';
export { resolveQuotas } from './limits/quota-options.js';
export { decodeRecord } from './log/message-inspection.js';
export { type Deletion, DeletionStore } from './losses/deletion-store.js';
export { type BrokerSettings, CHANGEABLE_SETTINGS, optionsFromSettings } from './options-from-settings.js';
export { overlaps } from './protocol/topic-filter.js';
export { readQueues } from './queues/queue-store.js';
export { type ResolvedCreateOptions, resolveCreateOptions } from './resolve-create-options.js';
export { SHARE_GROUP_OPTIONS } from './routing/share-group-policy.js';
export type { Retention } from './uptime/retention-settings.js';
export { WorkerSet } from './workers/worker-set.js';
