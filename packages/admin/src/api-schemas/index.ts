// The schemas of the HTTP API under /api/v1.

export { BridgeName, BridgeRow, Bridges, OrphanedQueue } from './bridges.js';
export { Why, WhyRequest, WhyStep } from './client-diagnosis.js';
export {
  Client,
  ClientQuery,
  ClientRow,
  ClientState,
  Clients,
  ClientsQuery,
  EndClientQuery,
  EndedClient,
} from './clients.js';
export { ApiError, MissingNode, Payload, qos, Role, ToDo } from './common-fields.js';
export { LiveEvents, LivePart, LivePong, LiveQuery, LiveStream } from './event-stream.js';
export { ApiEvent, EarlierEventKind, EventKind, Events, EventsQuery } from './events.js';
export { Login, LoginRequest } from './login.js';
export { BrokerOrder, Reloaded, Setting, Settings } from './nodes.js';
export { BackupReport, Figures, NodeRow, Overview, OverviewNow, OverviewQuery, Problem } from './overview.js';
export { Outcome, Published, PublishRequest } from './publish.js';
export { RemoveRetainedQuery, RetainedList, RetainedQuery, RetainedRow } from './retained.js';
export { Rewind, RewindRequest } from './rewind.js';
export { ForgetTopics, SilentTopics } from './silent-topics.js';
export { HistoryPoint, HistoryQuery, TopicHistory } from './topic-value-history.js';
export { Flow, FlowQuery, Seen, Topic, TopicMessage, TopicQuery, TopicRow, Topics, TopicsQuery } from './topics.js';
export {
  BeginTrace,
  EndTraceQuery,
  Trace,
  TraceEntries,
  TraceEntry,
  TraceOf,
  TraceQuery,
  Traces,
} from './traces.js';
export {
  AddBan,
  Ban,
  BanKind,
  BanQuery,
  Bans,
  Change,
  Changes,
  Done,
  Named,
  RemoveUser,
  RuleSet,
  Rules,
  SetRules,
  SetUser,
  TriedRules,
  User,
  Users,
} from './users-rules-bans.js';
