// Explains why a client does not receive a message, may not publish or subscribe, or cannot connect. The response has
// the last hour's events, the decision that would be made now, and a remedy. The CLI and the dashboard show the same
// text.

import { allowRuleFor } from '@robustmq/mqtt-broker/access';
import type { MissingNode } from '@robustmq/roles';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type Events, type ToDo, Why, WhyRequest, type WhyStep } from '../api-schemas/index.js';
import { OperationError } from '../operations/operation-error.js';
import type { ClusterQueries } from '../peer-queries/peer-query-fan-out.js';
import type { DeliveryOutcome, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { DROP_ADVICE, int, OUTCOMES, plural, sentence, withProgramName } from '../peer-queries/status-descriptions.js';
import { findClient, findEvents } from './routes/client-routes.js';
import { type ApiRoute, route } from './routes/legacy-route.js';

const HOUR_MS = 3_600_000;
const EVENTS_MAX = 10;
/**
 * Nodes start counting messages at the first query. A topic is reported as having no publisher only after they have
 * counted for this long.
 */
const COUNT_MS = 3_000;

interface DiagnosisRequest {
  readonly client: string | undefined;
  readonly user: string | undefined;
  readonly topic: string;
}

/** The response without the events. */
type Verdict = Pick<Why, 'say' | 'steps' | 'todo'>;

export interface DiagnosisDeps {
  /** The name of the running program, for suggested commands. */
  readonly program: string;
  readonly cluster: ClusterQueries;
  readonly clock: Clock;
}

export function diagnosisRoute(deps: DiagnosisDeps): ApiRoute {
  return route({
    method: 'POST',
    path: '/why',
    role: 'view',
    about: 'Explains why a client receives no messages or is denied an action',
    input: WhyRequest,
    output: Why,
    answer: (request) => diagnose(request, deps),
  });
}

export async function diagnose(
  { does, topic, client, user }: WhyRequest,
  { program, cluster, clock }: DiagnosisDeps,
): Promise<Why> {
  if (does !== 'connect' && !topic) throw failedStep('topic', 'the topic is required');
  if (does !== 'get' && !client) throw failedStep('client', 'the client is required');
  const request = { client, user, topic: topic ?? '' };
  const offline = cluster.offlineBrokers();
  const found = client === undefined ? { missing: [] } : await findClient(cluster, client);
  const known = { ...request, user: user ?? found.client?.user };
  const verdict = await {
    connect: () => explainNoConnection(known, found.client, cluster),
    publish: () => explainRejection(known, 'publish', cluster),
    subscribe: () => explainRejection(known, 'subscribe', cluster),
    get: () => explainNoMessages(known, found.client, { cluster, clock }),
  }[does]();
  const recent = { limit: EVENTS_MAX, sinceMs: clock.wallTime() - HOUR_MS };
  const [ofTopic, ofClient] = await Promise.all([
    topic ? findEvents(cluster, { ...recent, ...(client ? { client } : {}), topic }, await offline) : NOTHING,
    client ? findEvents(cluster, { ...recent, client }, await offline) : NOTHING,
  ]);
  const others = ofClient.items.filter(
    ({ topic: of, kind }) => (topic ? of === undefined : true) && kind !== 'connected',
  );
  const history = {
    items: [...ofTopic.items, ...others].sort((one, other) => other.lastMs - one.lastMs).slice(0, EVENTS_MAX),
    missing: [...ofTopic.missing, ...ofClient.missing],
  };
  const { say, steps, todo } = withPluginRefusal(verdict, { does, client }, ofTopic.items);
  return {
    say,
    steps,
    todo: todo.map((one) => withProgramName(program, one)),
    happened: history.items,
    completeSinceMs: ofClient.completeSinceMs ?? ofTopic.completeSinceMs,
    missing: unique([...found.missing, ...history.missing]),
  };
}

const PLUGIN_ADVICE: ToDo = { say: 'Correct the client or the plug-in. The log of the node has the details.' };

const isByPlugin = (reason = ''): boolean => /(^|: )plug-in /.test(reason);

/**
 * Corrects the verdict if a plug-in has refused the request in the last hour. A dry run does not call plug-ins, because
 * they may have side effects, and may decide by the payload.
 */
function withPluginRefusal(
  verdict: Verdict,
  { does, client }: Pick<WhyRequest, 'does' | 'client'>,
  events: Events['items'],
): Verdict {
  const failed = verdict.steps.filter(({ outcome }) => outcome === 'no').map(({ what }) => what);
  if (does === 'connect' || client === undefined || failed.some((what) => what !== 'Subscriptions')) return verdict;
  const isSubscribe = does === 'subscribe' || (does === 'get' && failed.length > 0);
  const handler = isSubscribe ? 'authorizeSubscribe' : does === 'get' ? 'authorizeForward' : 'authorizePublish';
  const event = events.find(({ reason }) => isByPlugin(reason) && reason?.includes(`: ${handler} `));
  if (event === undefined) return verdict;
  const what = {
    authorizePublish: `A message from ${client} to ${event.topic} was refused`,
    authorizeSubscribe: `The subscription of ${client} to ${event.topic} was refused`,
    authorizeForward: `A message to ${event.topic} was withheld from ${client}`,
  }[handler];
  const steps = verdict.steps.filter((step) => step.what !== 'Plug-ins');
  return {
    say: `${what} by ${event.reason}.`,
    steps: [...steps, { outcome: 'no', what: 'Plug-ins', say: event.say }],
    todo: [PLUGIN_ADVICE],
  };
}

const NOTHING: Events = { items: [], missing: [] };

const failedStep = (field: string, say: string): OperationError =>
  new OperationError('INVALID_REQUEST', `${field}: ${say}`, { fields: [{ field, message: say }] });

type FoundClient = Awaited<ReturnType<typeof findClient>>['client'];

async function diagnoseClient(
  { client = '', user, topic }: DiagnosisRequest,
  action: 'publish' | 'subscribe' | undefined,
  cluster: ClusterQueries,
) {
  const { answers } = await cluster.query('judge', {
    client,
    topic,
    ...(user ? { user } : {}),
    ...(action ? { action } : {}),
  });
  const [judged] = answers;
  if (judged === undefined)
    throw new OperationError('UNAVAILABLE', 'No node is serving clients.', { retryAfterSeconds: 2 });
  return judged;
}

async function explainNoConnection(
  request: DiagnosisRequest,
  found: FoundClient,
  cluster: ClusterQueries,
): Promise<Verdict> {
  const { client = '' } = request;
  const { ban } = await diagnoseClient(request, undefined, cluster);
  if (ban !== undefined)
    return {
      say: `${client} is banned.`,
      steps: [{ outcome: 'no', what: 'Bans', say: `A ban applies (${ban}).` }],
      todo: [{ say: 'Remove the ban.', command: `robust-server bans remove ${ban.split(':')[0]}` }],
    };
  const steps: WhyStep[] = [{ outcome: 'yes', what: 'Bans', say: 'No ban applies.' }];
  if (found !== undefined && found.state !== 'away') return { say: `${client} is connected.`, steps, todo: [] };
  const { items } = await findEvents(cluster, { client, limit: EVENTS_MAX });
  const refused = items.find(
    ({ kind, topic }) => (kind === 'refused' && topic === undefined) || kind === 'left' || kind === 'closed',
  );
  if (refused !== undefined && refused.kind !== 'refused') {
    const how = refused.kind === 'left' ? 'disconnected' : 'was disconnected by the broker';
    return {
      say: `${client} was connected, and ${how}: ${refused.reason}.`,
      steps: [...steps, { outcome: 'yes', what: 'Login', say: 'Its last connection was accepted.' }],
      todo: [{ say: 'Check that the client application is running: it has not tried to reconnect.' }],
    };
  }
  if (refused === undefined)
    return {
      say: `The events show no rejection of ${client}: it has not tried to connect, or did not reach a node.`,
      steps,
      todo: [{ say: 'Check that it uses the address and port of a listener.', command: 'robust-server status' }],
    };
  return {
    say: `The last connection attempt of ${client} was refused: ${refused.reason}.`,
    steps: [...steps, { outcome: 'no', what: 'Login', say: refused.say }],
    todo: [
      isByPlugin(refused.reason)
        ? PLUGIN_ADVICE
        : {
            say: 'If its user name or password is wrong, reset the password.',
            command: `robust-server users add ${request.user ?? 'NAME'}`,
          },
    ],
  };
}

async function explainRejection(
  request: DiagnosisRequest,
  action: 'publish' | 'subscribe',
  cluster: ClusterQueries,
): Promise<Verdict> {
  const { client = '', topic } = request;
  const authorization = await diagnoseClient(request, action, cluster);
  const steps = permissionSteps(authorization, request, action);
  const verb = action === 'publish' ? `publish to ${topic}` : `subscribe to ${topic}`;
  if (authorization.ban !== undefined || authorization.decision === 'deny' || authorization.decision === 'invalid')
    return { say: `${client} may not ${verb}.`, steps, todo: permissionAdvice(authorization, request, action) };
  if (authorization.decision === 'undecided')
    return {
      say: `It could not be determined whether ${client} may ${verb}.`,
      steps,
      todo: [{ say: 'Check that the service at mqtt.acl.http.url is running and responds.' }],
    };
  const { plugins } = authorization;
  if (plugins === undefined) return { say: `${client} may ${verb}.`, steps, todo: [] };
  return {
    say: `${client} may ${verb}, unless plug-in ${plugins} refuses it.`,
    steps: [...steps, { outcome: 'yes', what: 'Plug-ins', say: 'The events of the last hour show no refusal.' }],
    todo: [],
  };
}

function permissionSteps(authorization: QueryResult<'judge'>, { topic }: DiagnosisRequest, action: string): WhyStep[] {
  const steps: WhyStep[] = [];
  if (authorization.ban !== undefined)
    steps.push({ outcome: 'no', what: 'Bans', say: `A ban applies (${authorization.ban}).` });
  if (authorization.topic !== topic)
    steps.push({ outcome: 'yes', what: 'Rewrite rules', say: `${topic} is rewritten to ${authorization.topic}.` });
  const outcome = authorization.decision === 'allow' ? 'yes' : authorization.decision === 'undecided' ? 'waits' : 'no';
  const say =
    authorization.decision === 'allow'
      ? `The client is allowed to ${action}.`
      : `${authorization.why ?? 'No response'}.`;
  return [...steps, { outcome, what: 'Access rules', say: say.charAt(0).toUpperCase() + say.slice(1) }];
}

/** Quotes text for a shell. */
const quoted = (text: string): string => (/^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

function permissionAdvice(
  { ban, decision }: QueryResult<'judge'>,
  { client = '', topic }: DiagnosisRequest,
  action: 'publish' | 'subscribe',
): ToDo[] {
  if (ban !== undefined) return [{ say: 'Remove the ban.', command: `robust-server bans remove ${ban.split(':')[0]}` }];
  if (decision === 'invalid') return [{ say: 'Use a topic that is valid in MQTT, also after rewriting.' }];
  return [
    { say: 'Review the rules. The first matching rule applies.', command: 'robust-server acl list' },
    {
      say: 'Add an allow rule before the rule that denies it.',
      command: `robust-server acl set ${quoted(`00-${client}`)} ${quoted(allowRuleFor(client, action, topic))}`,
    },
  ];
}

async function explainNoMessages(
  request: DiagnosisRequest,
  found: FoundClient,
  { cluster, clock }: Pick<DiagnosisDeps, 'cluster' | 'clock'>,
  poll: 'first' | 'second' = 'first',
): Promise<Verdict> {
  const { client, topic } = request;
  const { bytes: published, countedMs } = await lastMessage(topic, cluster);
  const receiving = await cluster.query('receivers', { topic, qos: 1, bytes: published ?? 0, publisher: '' });
  const receivers = receiving.answers.flatMap((response) => response.receivers);
  if (client === undefined) return receiverSteps(topic, receivers, cluster);
  if (found === undefined)
    return {
      say: `${client} is not connected and has no session, so no messages are queued for it.`,
      steps: [{ outcome: 'no', what: 'Session', say: 'No session exists.' }],
      todo: [{ say: 'Find out why it does not connect.', command: `robust-server why ${quoted(client)} connect` }],
    };
  const shared = found.subscriptions.map(({ filter }) => filter).filter((filter) => filter.startsWith('$share/'));
  const own =
    receivers.find((one) => one.client === client && one.group === undefined) ??
    receivers.find(({ group }) => group !== undefined && shared.includes(group.name));
  if (own === undefined) return explainNoSubscription(request, found, cluster);
  const { fate, waiting } = own;
  const { outcome, reason } = OUTCOMES[fate];
  const { group } = own;
  const subscription =
    group === undefined
      ? `It has a subscription to ${topic}.`
      : `It is a member of ${group.name}: each message is delivered to one of ${plural(group.members, 'client')}.`;
  const steps: WhyStep[] = [{ outcome: 'yes', what: 'Subscription', say: subscription }];
  const say = reason === undefined ? 'Messages are delivered immediately.' : sentence(reason);
  steps.push({ outcome: outcome === 'got' ? 'yes' : outcome === 'will' ? 'waits' : 'no', what: 'Delivery', say });
  if (fate === 'got' && published === undefined) {
    if (countedMs >= COUNT_MS || poll === 'second') return explainNoPublisher(request, steps, cluster);
    await pause(clock, COUNT_MS - countedMs);
    return explainNoMessages(request, found, { cluster, clock }, 'second');
  }
  return {
    say: {
      got: `${client} receives the messages published to ${topic}.`,
      will: `Delivery to ${client} is delayed: ${reason}${waiting > 0 ? `, and ${plural(waiting, 'message is', 'messages are')} queued for it` : ''}.`,
      not: `${client} does not receive ${topic}: ${reason}.`,
    }[outcome],
    steps,
    todo: DELIVERY_ADVICE[fate] ?? [],
  };
}

/**
 * Returns the size of the topic's last message, if any, so that it can be compared with the client's maximum packet
 * size. Also returns how long all nodes have been counting messages.
 */
async function lastMessage(topic: string, cluster: ClusterQueries) {
  const { answers } = await cluster.query('topic', { name: topic });
  const messages = answers.flatMap(({ last, retained }) => last ?? retained ?? []);
  return {
    bytes: messages.length === 0 ? undefined : Math.max(...messages.map(({ payload }) => payload.bytes)),
    countedMs: Math.min(...answers.map((response) => response.countedMs)),
  };
}

const DELIVERY_ADVICE: Readonly<Partial<Record<DeliveryOutcome, ToDo[] | undefined>>> = {
  away: [{ say: 'Reconnect the client with the same client id and without a clean start.' }],
  'not kept': [{ say: 'Subscribe at QoS 1 with a persistent session, and publish at QoS 1.' }],
  slow: DROP_ADVICE['congested'],
  behind: [{ say: 'Make the client acknowledge faster, or subscribe to fewer topics.' }],
  'queue full': DROP_ADVICE['queueFull'],
  'too large': DROP_ADVICE['tooLarge'],
  'no local': [{ say: 'Subscribe without the No Local option.' }],
  revoked: [{ say: 'Review the access rules.', command: 'robust-server acl list' }],
};

async function receiverSteps(
  topic: string,
  receivers: QueryResult<'receivers'>['receivers'],
  cluster: ClusterQueries,
): Promise<Verdict> {
  if (receivers.length > 0) {
    const steps = receivers.slice(0, EVENTS_MAX).map(({ client, fate, group }): WhyStep => {
      const { outcome, reason = 'messages are delivered immediately' } = OUTCOMES[fate];
      const how = { got: 'yes', will: 'waits', not: 'no' } as const;
      return {
        outcome: how[outcome],
        what: group?.name ?? client,
        say: sentence(reason),
      };
    });
    const get = receivers.filter(({ fate }) => OUTCOMES[fate].outcome === 'got').length;
    return {
      say: `${plural(receivers.length, 'client')} subscribed to ${topic}, and ${int(get)} of them ${get === 1 ? 'receives' : 'receive'} messages immediately.`,
      steps,
      todo: [],
    };
  }
  const near = await nearest(topic, cluster);
  const other = near.filter;
  return {
    say: `No client is subscribed to ${topic}${other ? `; ${plural(other.count, 'client has', 'clients have')} ${other.text}` : ''}.`,
    steps: [{ outcome: 'no', what: 'Subscriptions', say: 'No subscription matches.' }],
    todo: other
      ? [{ say: `Publish to ${other.text}, or subscribe to ${topic}: one of the two may be misspelled.` }]
      : [],
  };
}

async function explainNoSubscription(
  request: DiagnosisRequest,
  found: NonNullable<FoundClient>,
  cluster: ClusterQueries,
): Promise<Verdict> {
  const { client, topic } = request;
  const filters = found.subscriptions.map(({ filter }) => filter);
  const has =
    filters.length === 0
      ? 'It has no subscriptions'
      : `It has ${filters.slice(0, 3).join(', ')}${filters.length > 3 ? ' …' : ''}`;
  const authorization = await diagnoseClient(request, 'subscribe', cluster);
  if (authorization.decision === 'deny')
    return {
      say: `${client} has no subscription to ${topic}, and is not allowed to subscribe.`,
      steps: [
        { outcome: 'no', what: 'Subscriptions', say: `No subscription matches. ${has}.` },
        ...permissionSteps(authorization, request, 'subscribe'),
      ],
      todo: [...permissionAdvice(authorization, request, 'subscribe'), { say: 'Then subscribe again.' }],
    };
  const near = await nearest(topic, cluster);
  const isOwn = near.filter !== undefined && filters.includes(near.filter.text);
  return {
    say: `${client} has no subscription to ${topic}${isOwn ? `; it has ${near.filter?.text}` : ''}.`,
    steps: [{ outcome: 'no', what: 'Subscriptions', say: `No subscription matches. ${has}.` }],
    todo: [
      isOwn
        ? { say: `One of the two names may be misspelled: ${topic} and ${near.filter?.text}.` }
        : { say: `Subscribe the client to ${topic}.` },
    ],
  };
}

async function explainNoPublisher(
  { client, topic }: DiagnosisRequest,
  steps: WhyStep[],
  cluster: ClusterQueries,
): Promise<Verdict> {
  const { topic: other } = await nearest(topic, cluster);
  return {
    say: `${client} would receive messages, but none were published to ${topic} in the last ${COUNT_MS / 1000} seconds${other ? `; ${other.text} has messages` : ''}.`,
    steps: [...steps, { outcome: 'waits', what: 'Publishers', say: 'No message was published in this period.' }],
    todo: [
      other
        ? { say: `One of the two names may be misspelled: ${topic} and ${other.text}.` }
        : { say: 'Retry within a minute, while the nodes continue sampling, or publish a test message.' },
    ],
  };
}

async function nearest(topic: string, cluster: ClusterQueries): Promise<QueryResult<'nearest'>> {
  const { answers } = await cluster.query('nearest', { topic });
  const closer = <Near extends { readonly difference: number }>(all: readonly Near[]): Near | undefined =>
    [...all].sort((one, other) => one.difference - other.difference)[0];
  const filter = closer(answers.flatMap((response) => response.filter ?? []));
  const count = answers.reduce(
    (sum, one) => sum + (one.filter?.text === filter?.text ? (one.filter?.count ?? 0) : 0),
    0,
  );
  return { filter: filter && { ...filter, count }, topic: closer(answers.flatMap((response) => response.topic ?? [])) };
}

function unique(missing: readonly MissingNode[]): MissingNode[] {
  return [...new Map(missing.map((one) => [one.node, one])).values()];
}
