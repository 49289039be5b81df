// The `streams` commands. Streams are added and deleted in the configuration.

import { formatDuration } from '@robustmq/roles';
import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { Stream } from '../api-schemas/index.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { fields, table, timeText } from './text-output.js';

const NAME_ARG = { name: { type: 'string', demandOption: true, describe: 'the name of the stream' } } as const;

const operations = async () => (await import('../operations/stored-messages.js')).storedMessageOperations;

export const streamCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'streams list',
    about: 'list the streams with their size and retention; ~ marks an estimate',
    examples: [{ typed: 'streams list', does: 'also lists a removed stream that still has messages' }],
    run: async (_, { client, result, remark }) => {
      const list = await client.call((await operations()).listStreams, { limit: 1000 });
      const rows = list.items.map((one) => [
        one.name,
        one.topicFilter,
        one.messageCount,
        sizeOf(one),
        retentionOf(one),
        one.state,
      ]);
      result(list, table(['STREAM', 'FILTER', 'MESSAGES', 'SIZE', 'RETENTION', 'STATE'], rows));
      if (rows.length === 0) remark('no streams; add a [streams.NAME] table to the configuration, and run `reload`');
      for (const { nodeId, message } of list.pendingConfigChanges)
        remark(`warning: a change is pending on node ${nodeId}: ${message}`);
    },
  }),
  serverCommand({
    typed: 'streams show <name>',
    about: 'show the settings, size and offsets of a stream',
    args: NAME_ARG,
    examples: [{ typed: 'streams show sensors', does: 'show how far back the stream reaches' }],
    run: async ({ name }, { client, result }) => {
      const stream = await client.call((await operations()).getStream, { name });
      result(stream, formatStream(stream));
    },
  }),
  serverCommand({
    typed: 'streams read <name>',
    about: 'print the offset, time, topic and payload of stored messages, without consuming them',
    args: NAME_ARG,
    flags: {
      from: {
        type: 'string',
        default: 'earliest',
        describe: 'the start, in your time zone: 14:00, 2h, 2026-11-24T18:00:00Z, earliest, latest or offset-4711',
      },
      filter: { type: 'string', describe: 'only the topics that match this filter' },
      count: { type: 'number', describe: 'exit after this many messages' },
      follow: { type: 'boolean', describe: 'continue with new messages, until Ctrl-C' },
    },
    examples: [
      { typed: 'streams read sensors --from 2h', does: 'print the last two hours' },
      {
        typed: "streams read sensors --filter 'sensors/7/#' --follow",
        does: 'print old and new messages of one device',
      },
    ],
    run: async (flags, context) => (await import('./read-stream.js')).readStream(flags, context),
  }),
];

const sizeOf = ({ sizeBytes, sizeIsEstimated }: Stream): string | undefined =>
  sizeBytes === undefined ? undefined : `${sizeIsEstimated ? '~' : ''}${formatByteSize(sizeBytes)}`;

function retentionOf({ retentionSeconds: seconds, retentionBytes: bytes }: Stream): string {
  const limits = [seconds && formatDuration(seconds * 1000), bytes && formatByteSize(bytes)];
  return limits.filter(Boolean).join(', ') || 'unlimited';
}

const formatStream = (stream: Stream): string[] =>
  fields(stream.name, [
    ['Filter', stream.topicFilter],
    ['State', stream.state],
    ['Store', stream.storageType],
    ['Retention', retentionOf(stream)],
    ['Messages', stream.messageCount],
    ['Size', sizeOf(stream)],
    ['Oldest', stream.oldestMessageAt && timeText(stream.oldestMessageAt)],
    ['First offset', stream.firstOffset],
    ['Next offset', stream.nextOffset],
  ]);
