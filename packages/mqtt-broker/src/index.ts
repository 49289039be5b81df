export { AccessStore, type RemoveUserOptions, type SetUserOptions } from './access/access-store.js';
export type { AuthMethod, AuthOptions } from './access/auth-options.js';
export type {
  AccessAdvice,
  AnonymousPolicy,
  Authentication,
  Authenticator,
  Credentials,
} from './access/authenticator.js';
export type { AuthenticateHook, AuthenticateHookResult, AuthenticatorHook } from './access/authenticator-hook.js';
export type { Authorizer, ClientIdentity, Decision, Verdict } from './access/authorizer.js';
export type { CertificateName } from './access/certificate-authenticator.js';
export { hashPassword } from './access/password-hash.js';
export type { PermissionChange, PermissionChanges, PermissionLevel } from './admin/acl-change-preview.js';
export type { ClientReport, ClientState, ClientsQuery } from './admin/client-status-queries.js';
export type { EngineQueries } from './admin/engine-queries.js';
export type { QueueAdmin, QueueStatus } from './admin/queue-admin.js';
export type { RewindOptions, RewindRefusal, RewindReport, RewindResult } from './admin/rewind-client.js';
export type { JobCounts, ShareGroupAdmin, ShareGroupQuery, ShareGroupStatus } from './admin/share-group-admin.js';
export {
  /** @deprecated Import it from the `internal` entry point. */
  installPlugins,
} from './aedes/plugin-chaining.js';
export {
  /** @deprecated Import it from the `internal` entry point. */
  currentPlugin,
  /** @deprecated Import it from the `internal` entry point. */
  passedErrors,
  /** @deprecated Import it from the `internal` entry point. */
  runAsPlugin,
} from './aedes/plugin-context.js';
export type {
  Broker,
  Broker as RunningBroker,
  ListenerAddress,
  QuotaReconfiguration,
  Reconfiguration,
} from './broker.js';
/** @internal */
export { type CheckBrokerDeps, checkBroker } from './check-broker-options.js';
export { BrokerPort, type BrokerPortOptions } from './cluster/broker-port.js';
export type {
  BrokerClusterOptions,
  /** @deprecated Use `BrokerClusterOptions`. */
  BrokerClusterOptions as ClusterPlace,
  BrokerNetwork,
} from './cluster/cluster-facade.js';
export type { BrokerDialer } from './cluster/peer-connection.js';
export type { MessageShardsStatus } from './cluster/shard-count-plan.js';
export type { StreamsStatus } from './cluster/stream-status.js';
export type { StartBrokerDeps } from './composition-root/start-broker.js';
export { startBroker } from './composition-root/start-broker.js';
export type { DryRunRequest, DryRunResult } from './connection/authorization-dry-run.js';
export type { AutoSubscription } from './connection/auto-subscribe.js';
export type {
  AedesHooks,
  BrokerHooks,
  ConnectionEnd,
  ConnectRequest,
  DeliverHookResult,
  HookResult,
  MessageChange,
  PublishHookResult,
  /** @deprecated Use `PublishHookResult`. */
  PublishHookResult as PublishAnswer,
  SubscribeHookResult,
  /** @deprecated Use `SubscribeHookResult`. */
  SubscribeHookResult as SubscribeAnswer,
} from './connection/broker-hooks.js';
/** @internal */
export type { ClientReader, MessageFilter, ReaderLogin } from './connection/client-reader.js';
/** @internal */
export type { Readers } from './connection/readers.js';
export type { Redirect, RedirectHook } from './connection/server-redirect.js';
export { createBroker } from './create-broker.js';
export type { CreateBrokerOptions } from './create-broker-options.js';
export type { DeadLetterCount } from './dead-letters/dead-letter-resender.js';
export type {
  DeadLetter,
  DeadLetterPage,
  DeadLetterQuery,
  DeadLetterResult,
  DeadLetterSelection,
} from './dead-letters/dead-letter-types.js';
export type {
  DeliveredMessage,
  LocalMessage,
  MessageListener,
  SubscriptionScope,
} from './delivery/in-process-message-types.js';
export type { DrainOptions, RebalanceOptions } from './drain.js';
export type {
  BrokerClusterStatus,
  EngineStats,
  MessageShardControl,
  StreamControl,
} from './engine-api/engine-contract.js';
export type { EngineOptions } from './engine-api/engine-options.js';
/** @internal */
export type { Finding } from './import/findings.js';
/** @internal */
export type {
  ImportSource,
  SourceDelivery,
  SourceMessage,
  SourceSession,
  SourceSubscription,
} from './import/import-source.js';
/** @internal */
export type { ImportStores } from './import/write-import.js';
export type { ConnectLimit, RefusalCause } from './limits/connect-refusal.js';
export type { FlappingOptions } from './limits/flap-detector.js';
export type { LimitName } from './limits/limit-violation-reporter.js';
export type { MemoryPressure } from './limits/memory-admission.js';
export type { CheckOptions, ProtocolCheck } from './limits/protocol-checks.js';
export type { QuotaOptions } from './limits/quota-options.js';
/** @internal */
export type { InspectedMessage } from './log/message-inspection.js';
export type { StreamSet } from './log/message-shards.js';
export type { StorageRule } from './log/storage-rules.js';
export type { ResolvedStreamPolicy, StreamPolicy } from './log/stream-config-parser.js';
export type { ActiveStream } from './log/stream-shards.js';
export type { BrokerLogger } from './logger-adapter.js';
export type { Discard, DiscardCause } from './losses/discard.js';
export type { BrokerOptions, LimitOptions, ListenerOptions } from './options.js';
export {
  /** @deprecated Import it from the `internal` entry point. */
  type BrokerSettings,
  /** @deprecated Import it from the `internal` entry point. */
  CHANGEABLE_SETTINGS,
  /** @deprecated Import it from the `internal` entry point. */
  optionsFromSettings,
} from './options-from-settings.js';
/** @internal */
export { type ImportOptions, type PlannedImport, planImport } from './plan-import.js';
export type {
  ApplicationMessage,
  /** @deprecated Use `ApplicationMessage`. */
  ApplicationMessage as ProgramMessage,
} from './protocol/application-message.js';
export { MQTT_ERRORS, MqttError, type MqttErrorCode, type MqttErrorOptions } from './protocol/errors.js';
export type {
  MessageProperties,
  PacketId,
  Properties,
  ProtocolVersion,
  PublishPacket,
  QoS,
  RetainHandling,
  SubscriptionRequest,
  UserProperties,
  Will,
} from './protocol/packets.js';
export { ReasonCode } from './protocol/reason-codes.js';
export type { AckStats } from './publish/ack-latency.js';
export type { QueueDeclaration, QueueOptions, ShareGroupPolicy } from './routing/share-group-policy.js';
export type { ShareStrategyName } from './routing/share-strategy.js';
/** @internal */
export type { SilenceAlarm, SilenceCounts, SilenceReport, SilentTopic } from './silence/silence-report.js';
export type { ConsumeOptions, StreamMessage } from './streams/in-process-consumers.js';
/** @internal */
export type { StreamBounds, StreamInfo, StreamPage, StreamReader, StreamRecord } from './streams/stream-reader.js';
export type { AttachOptions, WebServer } from './transport/attach-websocket.js';
export type {
  CommonListenerOptions,
  ListenerAuth,
  QuicListenerOptions,
  TcpListenerOptions,
  WebSocketListenerOptions,
} from './transport/listener-options.js';
export type { TlsOptions } from './transport/tls-credentials.js';
export type {
  ClientTransport,
  Liveness,
  PeerAddress,
  PeerCertificate,
  TransportReceiver,
} from './transport/transport.js';
export { PermanentJobError } from './workers/permanent-job-error.js';
export type { QueueWorker, WorkContext, WorkHandler, WorkMessage, WorkOptions } from './workers/worker-types.js';
