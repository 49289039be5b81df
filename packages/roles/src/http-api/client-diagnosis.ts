// Explains why a client does not receive a message, may not publish or subscribe, or cannot connect. The response has
// the last hour's events, the decision that would be made now, and a remedy. The CLI and the dashboard show the same
// text.

import { allowRuleFor } from '@robustmq/mqtt-broker/access';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type Events, type ToDo, Why, WhyRequest, type WhyStep } from '../api-schemas/index.js';
import type { MissingNode } from '../node/cluster-fan-out.js';
import { ApiFailure } from './api-error.js';
import { type ApiRoute, route } from './api-server.js';
import type { ClusterQueries } from './cluster-queries.js';
import { DROP_ADVICE, int, OUTCOMES, plural, sentence, withProgramName } from './display-text.js';
import type { DeliveryOutcome, QueryResult } from './query-schemas.js';
import { findClient, findEvents } from './routes/client-routes.js';

const HOUR_MS = 3_600_000;
const EVENTS_MAX = 10;
/**
 * Nodes count topics only from the first query on. They must count for this long before a topic is reported as having
 * no publisher.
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
    ...{ method: 'POST', path: '/why', role: 'view', about: 'Says why a client gets nothing, or may not do something' },
    ...{ input: WhyRequest, output: Why },
    answer: (request) => diagnose(request, deps),
  });
}

export async function diagnose(
  { does, topic, client, user }: WhyRequest,
  { program, cluster, clock }: DiagnosisDeps,
): Promise<Why> {
  if (does !== 'connect' && !topic) throw failedStep('topic', 'name the topic');
  if (does !== 'get' && !client) throw failedStep('client', 'name the client');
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
  const happened = {
    items: [...ofTopic.items, ...others].sort((one, other) => other.lastMs - one.lastMs).slice(0, EVENTS_MAX),
    missing: [...ofTopic.missing, ...ofClient.missing],
  };
  return {
    ...verdict,
    todo: verdict.todo.map((one) => withProgramName(program, one)),
    happened: happened.items,
    completeSinceMs: ofClient.completeSinceMs ?? ofTopic.completeSinceMs,
    missing: unique([...found.missing, ...happened.missing]),
  };
}

const NOTHING: Events = { items: [], missing: [] };

const failedStep = (field: string, say: string): ApiFailure =>
  new ApiFailure('WRONG_INPUT', `${field}: ${say}`, { fields: [{ field, say }] });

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
  if (judged === undefined) throw new ApiFailure('NOT_READY', 'No node serves clients now.', { retryAfterS: 2 });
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
      steps: [{ outcome: 'no', what: 'Bans', say: `A ban keeps it out (${ban}).` }],
      todo: [{ say: 'Lift the ban.', command: `robust-server bans remove ${ban.split(':')[0]}` }],
    };
  const steps: WhyStep[] = [{ outcome: 'yes', what: 'Bans', say: 'No ban concerns it.' }];
  if (found !== undefined && found.state !== 'away') return { say: `${client} is connected.`, steps, todo: [] };
  const { items } = await findEvents(cluster, { client, limit: EVENTS_MAX });
  const refused = items.find(({ kind }) => kind === 'refused' || kind === 'left' || kind === 'closed');
  if (refused !== undefined && refused.kind !== 'refused') {
    const how = refused.kind === 'left' ? 'left' : 'was closed';
    return {
      say: `${client} was connected, and ${how}: ${refused.reason}.`,
      steps: [...steps, { outcome: 'yes', what: 'Login', say: 'It was let in when it came last.' }],
      todo: [{ say: 'Look whether its program runs: it has not tried again since.' }],
    };
  }
  if (refused === undefined)
    return {
      say: `${client} was not refused as far back as the events go: it has not tried since, or did not reach a node.`,
      steps,
      todo: [{ say: 'See that it uses an address and port on which a node listens.', command: 'robust-server status' }],
    };
  return {
    say: `${client} was refused when it tried last: ${refused.reason}.`,
    steps: [...steps, { outcome: 'no', what: 'Login', say: refused.say }],
    todo: [
      {
        say: 'If its name or password is wrong, set the password anew.',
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
  const judged = await diagnoseClient(request, action, cluster);
  const steps = permissionSteps(judged, request, action);
  const verb = action === 'publish' ? `publish to ${topic}` : `subscribe to ${topic}`;
  if (judged.ban !== undefined || judged.decision === 'deny' || judged.decision === 'invalid')
    return { say: `${client} may not ${verb}.`, steps, todo: permissionAdvice(judged, request, action) };
  if (judged.decision === 'undecided')
    return {
      say: `Nobody could say whether ${client} may ${verb}.`,
      steps,
      todo: [{ say: 'See that the service of mqtt.acl.http.url runs and answers.' }],
    };
  return { say: `${client} may ${verb}.`, steps, todo: [] };
}

function permissionSteps(judged: QueryResult<'judge'>, { topic }: DiagnosisRequest, action: string): WhyStep[] {
  const steps: WhyStep[] = [];
  if (judged.ban !== undefined) steps.push({ outcome: 'no', what: 'Bans', say: `A ban keeps it out (${judged.ban}).` });
  if (judged.topic !== topic)
    steps.push({ outcome: 'yes', what: 'Rewrite rules', say: `They make ${judged.topic} of ${topic}.` });
  const outcome = judged.decision === 'allow' ? 'yes' : judged.decision === 'undecided' ? 'waits' : 'no';
  const say = judged.decision === 'allow' ? `They let it ${action}.` : `${judged.why ?? 'No answer came'}.`;
  return [...steps, { outcome, what: 'Access rules', say: say.charAt(0).toUpperCase() + say.slice(1) }];
}

/** Quotes text for a shell. */
const quoted = (text: string): string => (/^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

function permissionAdvice(
  { ban, decision }: QueryResult<'judge'>,
  { client = '', topic }: DiagnosisRequest,
  action: 'publish' | 'subscribe',
): ToDo[] {
  if (ban !== undefined) return [{ say: 'Lift the ban.', command: `robust-server bans remove ${ban.split(':')[0]}` }];
  if (decision === 'invalid') return [{ say: 'Use a topic that MQTT and the rewrite rules know.' }];
  return [
    { say: 'See which rules there are; the first that fits decides.', command: 'robust-server acl list' },
    {
      say: 'Allow it, before the rule that denies it.',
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
      say: `${client} is not connected and has no session, so nothing waits for it.`,
      steps: [{ outcome: 'no', what: 'Session', say: 'There is none.' }],
      todo: [{ say: 'Ask why it does not connect.', command: `robust-server why ${quoted(client)} connect` }],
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
      : `It has ${group.name}: one of ${plural(group.members, 'client')} gets each message.`;
  const steps: WhyStep[] = [{ outcome: 'yes', what: 'Subscription', say: subscription }];
  const say = reason === undefined ? 'It gets each message now.' : sentence(reason);
  steps.push({ outcome: outcome === 'got' ? 'yes' : outcome === 'will' ? 'waits' : 'no', what: 'Delivery', say });
  if (fate === 'got' && published === undefined) {
    if (countedMs >= COUNT_MS || poll === 'second') return explainNoPublisher(request, steps, cluster);
    await pause(clock, COUNT_MS - countedMs);
    return explainNoMessages(request, found, { cluster, clock }, 'second');
  }
  return {
    say: {
      got: `${client} gets what is published to ${topic}.`,
      will: `${client} gets it later: ${reason}${waiting > 0 ? `, and ${plural(waiting, 'message waits', 'messages wait')} for it` : ''}.`,
      not: `${client} does not get ${topic}: ${reason}.`,
    }[outcome],
    steps,
    todo: DELIVERY_ADVICE[fate] ?? [],
  };
}

/**
 * Returns the size of a topic's last message, if any, to check against the client's maximum packet size. Also returns
 * how long all nodes have been counting.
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
  away: [{ say: 'Have the client connect with the same client id, and without a clean start.' }],
  'not kept': [
    { say: 'Have it subscribe at QoS 1 with a session that outlives the connection, and publish at QoS 1.' },
  ],
  slow: DROP_ADVICE['congested'],
  behind: [{ say: 'Have it acknowledge faster, or take fewer topics.' }],
  'queue full': DROP_ADVICE['queueFull'],
  'too large': DROP_ADVICE['tooLarge'],
  'no local': [{ say: 'Have it subscribe without No Local.' }],
  revoked: [{ say: 'See which rules there are.', command: 'robust-server acl list' }],
};

async function receiverSteps(
  topic: string,
  receivers: QueryResult<'receivers'>['receivers'],
  cluster: ClusterQueries,
): Promise<Verdict> {
  if (receivers.length > 0) {
    const steps = receivers.slice(0, EVENTS_MAX).map(({ client, fate, group }): WhyStep => {
      const { outcome, reason = 'it gets each message now' } = OUTCOMES[fate];
      const how = { got: 'yes', will: 'waits', not: 'no' } as const;
      return {
        outcome: how[outcome],
        what: group?.name ?? client,
        say: sentence(reason),
      };
    });
    const get = receivers.filter(({ fate }) => OUTCOMES[fate].outcome === 'got').length;
    return {
      say: `${plural(receivers.length, 'client')} subscribed to ${topic}, and ${int(get)} of them ${get === 1 ? 'gets' : 'get'} it now.`,
      steps,
      todo: [],
    };
  }
  const near = await nearest(topic, cluster);
  const other = near.filter;
  return {
    say: `Nobody has subscribed to ${topic}${other ? `; ${plural(other.count, 'client has', 'clients have')} ${other.text}` : ''}.`,
    steps: [{ outcome: 'no', what: 'Subscriptions', say: 'None matches.' }],
    todo: other ? [{ say: `Publish to ${other.text}, or subscribe to ${topic}: one of the two may be misspelt.` }] : [],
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
    filters.length === 0 ? 'It has none' : `It has ${filters.slice(0, 3).join(', ')}${filters.length > 3 ? ' …' : ''}`;
  const judged = await diagnoseClient(request, 'subscribe', cluster);
  if (judged.decision === 'deny')
    return {
      say: `${client} has no subscription to ${topic}, and may not have one.`,
      steps: [
        { outcome: 'no', what: 'Subscriptions', say: `None matches. ${has}.` },
        ...permissionSteps(judged, request, 'subscribe'),
      ],
      todo: [...permissionAdvice(judged, request, 'subscribe'), { say: 'Then have it subscribe again.' }],
    };
  const near = await nearest(topic, cluster);
  const isOwn = near.filter !== undefined && filters.includes(near.filter.text);
  return {
    say: `${client} has no subscription to ${topic}${isOwn ? `; it has ${near.filter?.text}` : ''}.`,
    steps: [{ outcome: 'no', what: 'Subscriptions', say: `None matches. ${has}.` }],
    todo: [
      isOwn
        ? { say: `One of the two names may be misspelt: ${topic} and ${near.filter?.text}.` }
        : { say: `Have it subscribe to ${topic}.` },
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
    say: `${client} would get it, but nobody has published ${topic} in the last ${COUNT_MS / 1000} seconds${other ? `; ${other.text} is published` : ''}.`,
    steps: [...steps, { outcome: 'waits', what: 'Publishers', say: 'No message came meanwhile.' }],
    todo: [
      other
        ? { say: `One of the two names may be misspelt: ${topic} and ${other.text}.` }
        : { say: 'Ask again within a minute, as the nodes go on counting, or publish a message yourself.' },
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
