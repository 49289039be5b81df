// The schemas of /api/v2. An exported schema has its name in the OpenAPI document. This directory imports no Node.js
// modules, so that apps/dashboard can use it.

export {
  Ban,
  BanList,
  CreatedBan,
  DeletedUser,
  GeneratedPassword,
  PermissionChange,
  RuleSet,
  RuleSetList,
  RuleSetPreview,
  User,
  UserBatch,
  UserList,
} from './access-control.js';
export {
  AuditEntry,
  AuditEntryList,
  ClusterReloadResult,
  ConfirmedLosses,
  DataLoss,
  DataLossList,
  ReloadResult,
  ShutdownResult,
} from './administration.js';
export { Backlog, BacklogSummary } from './backlogs.js';
export { Backup, BackupList, BackupProgress, BackupRun, CreatedBackup } from './backups.js';
export { Bridge, BridgeList, OrphanedBridgeQueue } from './bridges.js';
export {
  Client,
  ClientList,
  ClientState,
  ClientSummary,
  DeletedSessions,
  ReleasedSessions,
  Rewind,
  RewindPreview,
  Session,
  SessionList,
  Subscription,
  SubscriptionList,
} from './clients.js';
export { type ErrorCode, Payload, Preview, ProblemDetails, Result, Role, UnreachableNode } from './common-fields.js';
export { BrokerConfig, ConfigHistory, ConfigRevision, ConfigRevisionFile } from './config-revisions.js';
export { Diagnosis, DiagnosisCheck } from './diagnosis.js';
export { Erasure, ErasurePreview } from './erasure.js';
export { StreamEvents, StreamPart, StreamPing, StreamQuery } from './event-stream.js';
export { BrokerEvent, EventList, EventType } from './events.js';
export { FaultTolerance } from './fault-tolerance.js';
export { API_V2, hasBody, httpRequest, ID_IN_QUERY, type Method } from './http-request.js';
export {
  JournalDrain,
  JournalNode,
  JournalNodeList,
  JournalReplication,
  JournalShard,
  JournalShardList,
} from './journal.js';
export { KafkaGroup, KafkaGroupList, KafkaGroupReset, KafkaGroupResetPreview } from './kafka-groups.js';
export { CurrentUser, LoginRequest } from './login.js';
export { LeadershipTransfer, Member, MemberList, Quorum } from './members.js';
export { Decommission, NodeList, NodeRemoval, Rebalancing, Setting, SettingList } from './nodes.js';
export {
  Alarm,
  AlarmList,
  BackupStatus,
  CurrentMetrics,
  ListenerList,
  Metrics,
  MetricsHistory,
  NodeSummary,
  Overview,
  Recommendation,
  Stats,
} from './overview.js';
export {
  ChangedDeadLetters,
  DeadLetter,
  DeadLetterList,
  DeadLetterSummary,
  Queue,
  QueueHistory,
  QueueList,
  QueueProblems,
  RetryingJob,
  RetryingJobList,
} from './queues.js';
export { QuotaAccount, QuotaAccountList, QuotaUsage } from './quotas.js';
export { Reassignment, ReassignmentPreview, StartedReassignment } from './replication.js';
export { DeletedMessages, RetainedMessage, RetainedMessageList } from './retained-messages.js';
export { ShareGroup, ShareGroupList } from './share-groups.js';
export {
  PendingStreamChange,
  QueuedMessage,
  QueuedMessageList,
  type StoredMessage,
  Stream,
  StreamList,
  StreamMessage,
  StreamMessageList,
} from './stored-messages.js';
export { ApiToken, ApiTokenList, CreatedApiToken } from './tokens.js';
export {
  LiveMessages,
  Message,
  MessageFlow,
  PublishResult,
  Topic,
  TopicHistory,
  TopicList,
  TopicSampling,
  TopicSummary,
} from './topics.js';
export { Trace, TraceEntry, TraceEntryList, TraceList } from './traces.js';
export {
  SilenceAlarm,
  SilentTopic,
  SilentTopicList,
  WatchedTopic,
  WatchedTopicList,
  WatchRule,
} from './watched-topics.js';
