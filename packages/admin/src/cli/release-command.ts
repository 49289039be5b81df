// `clients release`: previews the release of sessions, and repeats the operation until none is left.

import { EXIT_CODES, RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED } from '@robustmq/roles';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { PREVIEW_FLAGS } from './config-flags.js';

export const releaseCommand: AdminCommand = serverCommand({
  typed: 'clients release [client]',
  about: 'let another user take over a session with its queue, as after a change of user names',
  args: { client: { type: 'string', describe: 'the client id; omit it to select sessions by pattern' } },
  flags: {
    'id-pattern': { type: 'string', describe: 'only these client ids; * stands for any text' },
    'user-pattern': { type: 'string', describe: 'only the sessions of these users; * stands for any text' },
    ...PREVIEW_FLAGS,
  },
  examples: [
    { typed: 'clients release pump-7', does: 'let the device resume its session under a new user name' },
    { typed: "clients release --user-pattern 'hub.example/*' --dry-run", does: 'count the sessions of these users' },
  ],
  run: async ({ client: clientId, idPattern, userPattern, yes, dryRun }, context) => {
    const { client, asks, confirm, print, result } = context;
    const { describeReleased, releaseSessions } = await import('../operations/session-release.js');
    const isSelection = (idPattern ?? userPattern) !== undefined;
    if (isSelection === (clientId !== undefined))
      throw new RuntimeError('USAGE', 'give either a client id, or --id-pattern, --user-pattern or both');
    const selector = { clientId, clientIdPattern: idPattern, usernamePattern: userPattern };
    const preview = async (): Promise<string> => {
      const { message, warnings = [] } = await client.preview(releaseSessions, selector);
      return [message, ...warnings].join('\n');
    };
    if (isSelection && !asks && !yes && !dryRun)
      throw new RuntimeError('USAGE', `${await preview()} To release them, add --yes; ${NOTHING_CHANGED}`);
    if (!dryRun) await confirm(preview);
    let step = await client.callConfirmed(releaseSessions, selector);
    let total = step;
    while (step.remainingCount > 0 && step.releasedCount > 0) {
      print(describeReleased(total));
      step = await client.callConfirmed(releaseSessions, selector);
      const { releasedCount, alreadyReleasedCount } = total;
      total = { ...step, alreadyReleasedCount, releasedCount: releasedCount + step.releasedCount };
    }
    const isComplete = step.remainingCount === 0 && step.unreachableNodes.length === 0;
    const message = `${describeReleased(total)}${isComplete ? '' : ' Not all nodes have finished: repeat the command.'}`;
    result({ ...total, message }, message);
    return isComplete ? EXIT_CODES.ok : EXIT_CODES.runtime;
  },
});
