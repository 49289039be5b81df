export { AccessStore } from './access/access-store.js';
export type { AuthOptions } from './access/auth-options.js';
export type { Authentication, Authenticator, Credentials } from './access/authenticator.js';
export type { Authorizer, ClientIdentity, Verdict } from './access/authorizer.js';
export { hashPassword } from './access/password-hash.js';
export type { InspectedMessage } from './admin/message-inspection.js';
export type { RewindOptions, RewindResult } from './admin/rewind-client.js';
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
export type { Broker, Broker as RunningBroker } from './broker.js';
export { type CheckBrokerDeps, checkBroker } from './check-broker-options.js';
export { BrokerPort, type BrokerPortOptions } from './cluster/broker-port.js';
export type {
  BrokerClusterOptions,
  /** @deprecated Use `BrokerClusterOptions`. */
  BrokerClusterOptions as ClusterPlace,
  BrokerNetwork,
} from './cluster/cluster-facade.js';
export type { StreamsStatus } from './cluster/stream-status.js';
export type { StartBrokerDeps } from './composition-root/start-broker.js';
export { startBroker } from './composition-root/start-broker.js';
export type {
  AedesHooks,
  BrokerHooks,
  ConnectRequest,
  PublishHookResult,
  /** @deprecated Use `PublishHookResult`. */
  PublishHookResult as PublishAnswer,
  SubscribeHookResult,
  /** @deprecated Use `SubscribeHookResult`. */
  SubscribeHookResult as SubscribeAnswer,
} from './connection/broker-hooks.js';
export type { ClientReader, MessageFilter, ReaderLogin } from './connection/client-reader.js';
export type { Readers } from './connection/readers.js';
export { createBroker } from './create-broker.js';
export type { CreateBrokerOptions } from './create-broker-options.js';
export type { DeliveredMessage, LocalMessage, MessageListener } from './delivery/in-process-message-types.js';
export type { EngineStats } from './engine-api/engine-contract.js';
export type { EngineOptions } from './engine-api/engine-options.js';
export type { Finding } from './import/findings.js';
export type {
  ImportSource,
  SourceDelivery,
  SourceMessage,
  SourceSession,
  SourceSubscription,
} from './import/import-source.js';
export type { ImportStores } from './import/write-import.js';
export type {
  ApplicationMessage,
  /** @deprecated Use `ApplicationMessage`. */
  ApplicationMessage as ProgramMessage,
} from './in-process-pubsub.js';
export type { BrokerLogger } from './logger-adapter.js';
export type { BrokerOptions, LimitOptions, ListenerOptions } from './options.js';
export {
  /** @deprecated Import it from the `internal` entry point. */
  type BrokerSettings,
  /** @deprecated Import it from the `internal` entry point. */
  CHANGEABLE_SETTINGS,
  /** @deprecated Import it from the `internal` entry point. */
  optionsFromSettings,
} from './options-from-settings.js';
export { type ImportOptions, type PlannedImport, planImport } from './plan-import.js';
export { MQTT_ERRORS, MqttError, type MqttErrorCode } from './protocol/errors.js';
export type { MessageProperties, PublishPacket, QoS, SubscriptionRequest } from './protocol/packets.js';
export { ReasonCode } from './protocol/reason-codes.js';
export type { SilenceAlarm, SilenceReport, SilentTopic } from './silence/silence-report.js';
export type { ConsumeOptions, StreamMessage } from './streams/in-process-consumers.js';
export type { StreamBounds, StreamInfo, StreamPage, StreamReader, StreamRecord } from './streams/stream-reader.js';
export type { AttachOptions, WebServer } from './transport/attach-websocket.js';
export type { TlsOptions } from './transport/tls-credentials.js';
export type { ClientTransport, PeerAddress, TransportReceiver } from './transport/transport.js';
