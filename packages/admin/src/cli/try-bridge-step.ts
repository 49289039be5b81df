// `bridges check --from`: runs the payload settings of a file over stored messages. The step runs in this process, on
// what `streams read` would print, so the caller learns nothing that it may not read, and the server applies nothing.

import type { StepTrial, TrialMessage, TrialOutcome } from '@robustmq/bridges';
import { covers, intersectionOf, overlaps } from '@robustmq/mqtt-broker/client/internal';
import {
  type LoadedConfig,
  overriddenSettings,
  parseSharedFile,
  RuntimeError,
  readConfigFile,
  type SharedFile,
  withSharedFile,
} from '@robustmq/node-runtime';
import { checkBridges, interrupted, NOTHING_CHANGED, unlessInterrupted } from '@robustmq/roles';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { Payload, Stream, StreamMessage } from '../api-schemas/index.js';
import { toPayload } from '../operations/payloads.js';
import { listRetainedMessages, retainedMessageOperations } from '../operations/retained-messages.js';
import { storedMessageOperations } from '../operations/stored-messages.js';
import { bridgeIn, type CheckFlags } from './bridge-status-commands.js';
import type { CommandContext } from './command-context.js';
import { messagesOf, PAGE, parseStart, type Start } from './read-stream.js';
import { withStoredConfig } from './stored-config-source.js';
import { payloadText, timeText } from './text-output.js';

/** A refusal for a new reason adds an example, so that a common reason hides no other. */
const EXAMPLES = { each: 3, refused: 10, payloadBytes: 120, metrics: 3, metricBytes: 400, reasonBytes: 400 } as const;
/** The API lists these among the user properties. */
const MQTT_PROPERTIES = /^(contentType|correlationData|messageExpiryInterval|payloadFormatIndicator|responseTopic)$/;

type Reader = Pick<CommandContext, 'client' | 'warn' | 'stop'>;

interface Example extends Pick<StreamMessage, 'offset' | 'publishedAt' | 'topic' | 'payload'> {
  readonly stream: string;
  readonly reason?: string;
  /** The JSON of the first metrics, which may be shortened. */
  readonly metrics?: readonly string[];
  readonly metricCount?: number;
}

type Results = Record<TrialOutcome['kind'], { count: number; readonly examples: Example[] }>;

/** Errors: USAGE, CONFIG_UNREADABLE, CONFIG_INVALID, INTERRUPTED, and those of the client. */
export async function tryBridgeStep(flags: CheckFlags & { readonly from: string }, context: CommandContext) {
  const { name } = flags;
  const start = parseStart('--from', flags.from, context.parseTime);
  const warnings = new Set<string>();
  const warn: Reader['warn'] = (output) => void output.warnings?.forEach((warning) => void warnings.add(warning));
  const { config } = await editedSettings(flags, { ...context, warn });
  const settings = bridgeIn(config, name);
  await checkBridges({ ...config, bridges: { [name]: settings } });
  const trial = new (await import('@robustmq/bridges')).StepTrial(settings);
  if (trial.filters.length === 0) throw new RuntimeError('USAGE', `${name} has no "out" routes, so it sends nothing`);

  const { items: all } = await context.client.call(storedMessageOperations.listStreams, { limit: 1000 });
  const streams = streamsWith(trial.filters, all);
  assertReadable(streams, start, trial.filters);
  warn({ warnings: trial.filters.flatMap((filter) => describeUnstored(filter, streams)) });
  const reader = { client: context.client, stop: context.stop, warn };
  const results = await unlessInterrupted(context.stop, NOTHING_CHANGED, async () => {
    if (trial.certificates !== undefined) await readCertificates(trial, trial.certificates, all, reader);
    return await run(trial, { streams, start }, reader);
  });
  if (context.stop.aborted) throw interrupted(NOTHING_CHANGED);

  const names = streams.map((stream) => stream.name);
  const total = Object.values(results).reduce((sum, { count }) => sum + count, 0);
  const range = `from ${flags.from} in ${names.length === 1 ? 'the stream' : 'the streams'} ${names.join(', ')}`;
  if (total === 0) warnings.add(`no message of the bridge's topics is stored ${range}`);
  const output = { name, streams: names, ...results, warnings: [...warnings, ...trial.warnings] };
  context.result(output, total === 0 ? [] : [`${name}, ${range}:`, ...describeResults(results)]);
  context.warn(output);
}

/** The node's own file is the one that an operator has edited, so it precedes the stored configuration. */
async function editedSettings({ name, file, url }: CheckFlags, { load, warn }: CommandContext): Promise<LoadedConfig> {
  if (file !== undefined) {
    const given = { name: file, text: readConfigFile(file, '--file') };
    return isShared(given) ? withSharedFile(load(), given) : load({ config: file });
  }
  if (url !== undefined) throw new RuntimeError('USAGE', 'with --url, name the file that has the bridge: --file FILE');
  const own = load();
  const stored = await withStoredConfig(own);
  if (!Object.hasOwn(own.config.bridges, name)) return stored;
  if (overriddenSettings(own, stored.config).some((key) => `${key}.`.startsWith(`bridges.${name}.`)))
    warn({
      warnings: [
        "these are the node's own settings, which the stored configuration overrides: to try a file for `config apply`, add --file FILE",
      ],
    });
  return own;
}

/** Otherwise it is the file of a node, or has a mistake that loading it reports. */
function isShared(file: SharedFile): boolean {
  try {
    return parseSharedFile(file).length > 0;
  } catch {
    return false;
  }
}

/** A topic's former streams precede its active one, as in a replay. */
const streamsWith = (filters: readonly string[], all: readonly Stream[]): Stream[] =>
  all
    .filter(({ topicFilter }) => filters.some((filter) => overlaps(filter, topicFilter)))
    .sort(
      (one, other) =>
        Number(one.state === 'active') - Number(other.state === 'active') ||
        (one.oldestMessageAt ?? '').localeCompare(other.oldestMessageAt ?? ''),
    );

function assertReadable(streams: readonly Stream[], start: Start, filters: readonly string[]): void {
  if (streams.length === 0)
    throw new RuntimeError(
      'USAGE',
      `no stream of the running server stores ${filters.join(' or ')}, so there are no messages to try: add a [streams.NAME] table, and reload`,
    );
  if (streams.length > 1 && start !== 'latest' && start.offset !== undefined)
    throw new RuntimeError(
      'USAGE',
      `an offset belongs to one stream, but the bridge reads ${streams.map(({ name }) => name).join(', ')}: give --from a time`,
    );
}

function describeUnstored(filter: string, streams: readonly Stream[]): string[] {
  const active = streams.filter(({ state }) => state === 'active');
  if (active.some(({ topicFilter }) => covers(topicFilter, filter))) return [];
  const parts = active.flatMap(({ topicFilter }) => intersectionOf(topicFilter, filter) ?? []);
  const topics = parts.length === 0 ? filter : `${filter}, apart from ${parts.join(' and ')}`;
  return [`no stream stores ${topics}: the bridge also forwards those messages, but they are not counted`];
}

/** Like the bridge, it adds the retained certificates of the births from before their stream existed. */
async function readCertificates(trial: StepTrial, filter: string, all: readonly Stream[], reader: Reader) {
  const { client, warn } = reader;
  const unstored = new Set<string>();
  let cursor: string | undefined;
  do {
    const page = await client.call(listRetainedMessages, { topicFilter: filter, limit: PAGE.limit, cursor });
    for (const { topic } of page.items) unstored.add(topic);
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  const streams = streamsWith([filter], all);
  if (streams.length === 0)
    warn({ warnings: [`no stream stores ${filter} yet, so older data may be refused for lack of its birth`] });
  for (const { name } of streams)
    for await (const certificate of messagesOf({ name, filter, start: {} }, reader)) {
      unstored.delete(certificate.topic);
      trial.addCertificate(toTrialMessage(certificate));
    }
  for (const topic of unstored) {
    const retained = await client.call(retainedMessageOperations.getRetainedMessage, { topic });
    trial.addCertificate(toTrialMessage({ ...retained, retain: true }));
  }
}

async function run(trial: StepTrial, { streams, start }: { streams: readonly Stream[]; start: Start }, reader: Reader) {
  const none = () => ({ count: 0, examples: [] });
  const results: Results = { sent: none(), skipped: none(), refused: none(), unchecked: none() };
  for (const { name, topicFilter } of streams) {
    const [only, ...others] = trial.filters.filter((filter) => overlaps(filter, topicFilter));
    for await (const message of messagesOf({ name, filter: others.length === 0 ? only : undefined, start }, reader)) {
      const outcome = trial.apply(toTrialMessage(message));
      if (outcome === undefined) continue;
      const result = results[outcome.kind];
      result.count++;
      if (needsExample(outcome, result.examples)) result.examples.push(toExample(name, message, outcome));
    }
  }
  return results;
}

function needsExample(outcome: TrialOutcome, examples: readonly Example[]): boolean {
  if (examples.length < EXAMPLES.each) return true;
  if (outcome.kind !== 'refused' || examples.length === EXAMPLES.refused) return false;
  const reason = shortened(outcome.reason, EXAMPLES.reasonBytes);
  return examples.every((example) => example.reason !== reason);
}

const bytesOf = ({ data, encoding }: Payload): Buffer => Buffer.from(data, encoding);

type Readable = Pick<StreamMessage, 'topic' | 'payload' | 'retain' | 'publishedAt' | 'properties'>;

const toTrialMessage = ({ topic, payload, retain, publishedAt, properties = {} }: Readable): TrialMessage => ({
  topicName: topic,
  payload: bytesOf(payload),
  isTruncated: payload.truncated,
  retain,
  properties: { userProperties: Object.entries(properties).filter(([name]) => !MQTT_PROPERTIES.test(name)) },
  publishedAtMs: Date.parse(publishedAt),
});

const shortened = (text: string, bytesMax: number): string => payloadText(toPayload(Buffer.from(text), bytesMax));

function toExample(stream: string, message: StreamMessage, outcome: TrialOutcome): Example {
  const { offset, publishedAt, topic, payload } = message;
  const metrics = outcome.kind === 'sent' ? outcome.metrics?.() : undefined;
  return {
    stream,
    offset,
    publishedAt,
    topic,
    payload: { ...toPayload(bytesOf(payload), EXAMPLES.payloadBytes), sizeBytes: payload.sizeBytes },
    ...(outcome.kind === 'refused' && { reason: shortened(outcome.reason, EXAMPLES.reasonBytes) }),
    ...(metrics && {
      metrics: metrics.slice(0, EXAMPLES.metrics).map((metric) => shortened(metric, EXAMPLES.metricBytes)),
      metricCount: metrics.length,
    }),
  };
}

function describeResults({ unchecked, ...results }: Results): string[] {
  const tooLarge = `not checked, because this command reads at most ${formatByteSize(PAGE.maxPayloadBytes)} of a payload`;
  return [
    ...Object.entries(results).map(([kind, result]) => [`would be ${kind}`, result] as const),
    ...(unchecked.count === 0 ? [] : [[tooLarge, unchecked] as const]),
  ].flatMap(([label, { count, examples }]) => [`${count} ${label}`, ...examples.flatMap(describeExample)]);
}

/** The terminal escapes the other control characters. With a line break, a payload could pass for a result. */
function describeExample({ publishedAt, topic, payload, reason, metrics, metricCount = 0 }: Example): string[] {
  const more = metricCount - EXAMPLES.metrics;
  const details = [...(metrics ?? []), ...(more > 0 ? [`and ${more} more`] : []), ...(reason ? [reason] : [])];
  return [
    `  ${timeText(publishedAt)}  ${topic}${metrics ? '' : ` ${payloadText(payload)}`}`,
    ...details.map((detail) => `    ${detail}`),
  ].map((line) => line.replace(/[\t\r\n]/g, (control) => JSON.stringify(control).slice(1, -1)));
}
