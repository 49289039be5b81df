// `messages delete`. Its code is in erase-messages.ts, which other commands do not load.

import { type AdminCommand, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';

export const eraseCommand: AdminCommand = serverCommand({
  typed: 'messages delete <filter>',
  about: 'erase the matching messages from all streams, queues and files; without a terminal or --yes, only count them',
  args: { filter: { type: 'string', demandOption: true, describe: "a topic filter, such as 'acme/#'" } },
  flags: {
    after: {
      type: 'string',
      describe: 'only messages accepted at or after this time: 14:00, 2h, 2026-11-24T18:00:00Z',
    },
    before: { type: 'string', describe: 'only messages accepted before this time; default: now' },
    ...PREVIEW_FLAGS,
  },
  examples: [
    { typed: "messages delete 'acme/#' --dry-run", does: 'count the messages of a customer, and the bytes to rewrite' },
    { typed: 'messages delete pumps/7/set --after 10m --yes', does: 'take back the commands of the last ten minutes' },
  ],
  run: async (flags, context) => (await import('./erase-messages.js')).eraseMessages(flags, context),
});
