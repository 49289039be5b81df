// Converts the brokers' reports of silent topics to API responses and problems.

import type { SilenceReport } from '@robustmq/mqtt-broker';
import { shortText } from '@robustmq/stdx/rate-limited-log';
import type { Problem, SilentTopics } from '../api-schemas/index.js';
import { formatDuration } from '../node/bridge-status.js';
import type { ClusterResponses } from '../node/cluster-fan-out.js';
import type { QueryResult } from './peer-query-schemas.js';
import { int, plural } from './status-descriptions.js';

type NodeReport = QueryResult<'silent topics'>;

const TOPICS_MAX = 1000;

/** The alarms share the response evenly, so that a gateway with many topics cannot hide another client. */
export function nodeReportOf({ alarms, alarmCount: _, waitingFor, ...counts }: SilenceReport): NodeReport {
  const items = alarms.map(({ clientId: client, topicCount: count, topics }) => {
    const listed = topics.slice(0, TOPICS_MAX / alarms.length);
    return { client, count, topics: listed.map(({ lastPublishedAtMs: lastMs, ...row }) => ({ ...row, lastMs })) };
  });
  return { ...counts, waitingFor: [...waitingFor], items };
}

const PRECEDENCE: readonly NodeReport['state'][] = ['watching', 'paused', 'loading', 'standby', 'off'];

/** One broker watches all topics. During a failover two may report them, so the reports are never added up. */
export const leadingReport = (reports: readonly NodeReport[]): NodeReport | undefined =>
  PRECEDENCE.flatMap((state) => reports.filter((report) => report.state === state))[0];

/** Returns undefined if no node responded. */
export function silentTopicsOf({ answers, missing }: ClusterResponses<NodeReport>): SilentTopics | undefined {
  const report = leadingReport(answers);
  if (report === undefined) return undefined;
  const { items, silent, watched, learning, omitted, omittedPublishers } = report;
  const state = report.state === 'standby' ? 'paused' : report.state;
  const off = answers.flatMap((one) => (one.state === 'off' ? `Node ${one.node} has mqtt.topics.watch = [].` : []));
  return {
    ...{ say: summaryOf(report), notes: state === 'off' ? [ENABLE] : [...notesOf(report), ...off], state },
    ...{ items, silent, watched, learning, omitted, omittedPublishers, missing: [...missing] },
  };
}

const ENABLE = 'To turn it on, set mqtt.topics.watch = ["#"] and reload the configuration.';
const LEARNING = 'A limit is learned from a day of regular messages, or set in mqtt.topics.watch.';
const WAITING = { unreachable: 'is reachable', 'too old': 'is upgraded' } as const;

const are = (count: number, noun: string): string => plural(count, `${noun} is`, `${noun}s are`);

function summaryOf({ state, silent, watched }: NodeReport): string {
  if (state === 'off') return 'Detection of silent topics is off';
  if (state === 'loading') return 'The watched topics are being loaded';
  if (silent > 0) return `${int(silent)} of ${plural(watched, 'watched topic')} ${silent === 1 ? 'is' : 'are'} silent`;
  if (state !== 'watching') return 'Detection of silent topics is paused';
  return watched === 0 ? 'No topics are watched yet' : `No topic is silent; ${are(watched, 'topic')} watched`;
}

function notesOf(report: NodeReport): string[] {
  const { state, waitingFor, graceMs, items, silent, watched, learning, omitted, omittedPublishers } = report;
  const unlisted = silent - items.reduce((listed, { topics }) => listed + topics.length, 0);
  return [
    unlisted > 0 && `${are(unlisted, 'more silent topic')} not listed.`,
    ...waitingFor.map(({ node, reason }) => `No new alarm is raised until node ${node} ${WAITING[reason]}.`),
    state === 'standby' && 'The node that watches the topics did not respond, so the alarms are unknown.',
    graceMs > 0 && `After the restart, clients have another ${formatDuration(graceMs)} to reconnect.`,
    state === 'watching' && watched + learning === 0 && LEARNING,
    learning > 0 && `${are(learning, 'topic')} too new or too irregular to be watched. ${LEARNING}`,
    omitted > 0 && `About ${are(omitted, 'topic')} omitted, because the table is full. Narrow mqtt.topics.watch.`,
    omittedPublishers > 0 && `${are(omittedPublishers, 'publisher')} omitted, because the message rate is too high.`,
  ].filter((note) => note !== false);
}

/** All silent topics are one problem, so that they cannot fill the overview. */
export function silenceProblems(report: NodeReport | undefined): Problem[] {
  const [alarm] = report?.items ?? [];
  const [first] = alarm?.topics ?? [];
  if (report === undefined || alarm === undefined || first === undefined) return [];
  const [topic, count] = [shortText(first.topic), int(report.silent)];
  const of = alarm.client === '' ? '' : ` of ${shortText(alarm.client)}`;
  const isOnly = alarm.count === report.silent;
  const subject = alarm.count === 1 ? `${topic}${of} has` : `${count} topics${of} have`;
  const say = isOnly ? `${subject} been silent` : `${count} topics are silent, most recently ${topic}${of}`;
  const todo = [
    { say: 'Check the devices that publish to the silent topics.', command: 'robust-server silent' },
    { say: 'If a device is retired, forget its topics.', command: "robust-server silent forget 'FILTER'" },
  ];
  const since = isOnly && { sinceMs: Math.max(...alarm.topics.map(({ lastMs }) => lastMs)) };
  return [{ id: 'silent-topics', grave: false, say, ...since, todo }];
}
