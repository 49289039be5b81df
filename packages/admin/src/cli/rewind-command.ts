// The `clients rewind` command.

import { EXIT_CODES, type LoadedConfig, RuntimeError } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { formatTime, parseTime } from '@robustmq/stdx/time-parser';
import type { Rewind } from '../api-schemas/index.js';
import { command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { callApi } from './api-client.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';

export const rewindCommand = (
  load: (flags: ConfigFlags) => LoadedConfig,
  { print, remark }: AccessTerminal,
  zoneProblem: string | undefined,
) =>
  command({
    typed: 'clients rewind <client>',
    about: 'deliver past messages of streams to a client again',
    args: { client: { type: 'string', demandOption: true, describe: 'the client id' } },
    flags: {
      ...CONFIG_FLAGS,
      ...JSON_FLAG,
      from: {
        type: 'string',
        demandOption: true,
        describe: 'the start, in your time zone: 14:00, 2h, yesterday, 2026-11-24T18:00:00Z, earliest or offset-4711',
      },
      stream: { type: 'string', describe: 'rewind only this stream' },
      'dry-run': { type: 'boolean', describe: 'count the messages, and change nothing' },
    },
    examples: [
      { typed: 'clients rewind billing --from 14:00 --dry-run', does: 'show what it would receive' },
      { typed: 'clients rewind billing --from 14:00', does: 'deliver the messages since 14:00 again' },
    ],
    run: async (flags) => {
      const { client: id, stream, dryRun, json } = flags;
      const loaded = load(flags);
      // Resolve the time here, because the server may be in another time zone.
      const start = parseTime(flags.from, { nowMs: systemClock.wallTime(), zoneProblem });
      if (start.kind === 'invalid') throw new RuntimeError('USAGE', `--from ${start.why}`);
      const from = start.kind === 'time' ? formatTime(start.timestampMs) : flags.from.trim();
      (json ? remark : print)(`${dryRun ? 'Dry run: rewinding' : 'Rewinding'} ${JSON.stringify(id)} from ${from}`);
      const body = { id, from, stream, dryRun };
      const result = await callApi<Rewind>(loaded, { method: 'POST', path: '/client/rewind', body });
      const unchanged = result.outcome === 'rewound' ? [] : ['Nothing was changed.'];
      print(json ? JSON.stringify(result, undefined, 2) : [result.say, ...result.warnings, ...unchanged].join('\n'));
      return EXIT_CODES.ok;
    },
  });
