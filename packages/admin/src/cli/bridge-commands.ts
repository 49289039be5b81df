// The `bridges` commands.

import { type AdminCommand, localCommand, serverCommand } from './command-definition.js';
import { JSON_FLAG, PREVIEW_FLAGS } from './config-flags.js';
import { asLine } from './node-commands.js';

const FORMER_NAME = { type: 'string', demandOption: true, describe: 'the former name of the bridge' } as const;

const NAME_ARG = {
  name: { type: 'string', demandOption: true, describe: 'the name of the bridge in the configuration' },
} as const;

const operations = () => import('../operations/bridges.js');

export const bridgeCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'bridges list',
    about: 'show the state, node and lag of each bridge',
    examples: [{ typed: 'bridges list', does: 'list the bridges of the whole cluster' }],
    run: async (flags, context) => (await import('./bridge-status-commands.js')).listBridges(flags, context),
  }),
  serverCommand({
    typed: 'bridges check <name>',
    about: 'test the connection to the target, or with --from the payload settings, without sending messages',
    args: NAME_ARG,
    flags: {
      from: {
        type: 'string',
        describe: 'count the stored messages that would be sent, skipped and refused, since 14:00, 2h or earliest',
      },
      file: {
        type: 'string',
        describe: "with --from: the file that has the bridge, such as one for `config apply`; default: the node's own",
      },
    },
    examples: [
      { typed: 'bridges check cloud --config robust-server.toml', does: 'test a bridge before starting the server' },
      { typed: 'bridges check alarms --from 24h', does: 'try an edited condition before the reload' },
    ],
    run: async ({ from, ...flags }, context) =>
      from === undefined
        ? (await import('./bridge-status-commands.js')).testBridge(flags, context)
        : (await import('./try-bridge-step.js')).tryBridgeStep({ ...flags, from }, context),
  }),
  serverCommand({
    typed: 'bridges retry <name>',
    about: 'retry a failing bridge immediately',
    args: NAME_ARG,
    examples: [{ typed: 'bridges retry history', does: 'retry after fixing the target' }],
    run: async ({ name }, { client, report }) => report(await client.call((await operations()).retryBridge, { name })),
  }),
  serverCommand({
    typed: 'bridges resend <name>',
    about: 'resend the dead letters of a bridge to its target',
    args: NAME_ARG,
    flags: { 'include-expired': { type: 'boolean', describe: 'also send the messages that have expired' } },
    examples: [{ typed: 'bridges resend history', does: 'resend the dead letters that have not been resent yet' }],
    run: async ({ name, 'include-expired': includeExpired }, { client, report }) =>
      report(
        await client.callConfirmed((await operations()).resendDeadLetters, {
          name,
          ...(includeExpired && { includeExpired }),
        }),
      ),
  }),
  serverCommand({
    typed: 'bridges reject <name>',
    about: 'end the hold of a bridge by turning its held messages into dead letters',
    args: NAME_ARG,
    examples: [{ typed: 'bridges reject erp', does: 'continue after a long run of messages that the target rejects' }],
    run: async ({ name }, { client, report }) =>
      report(await client.callConfirmed((await operations()).rejectHeldMessages, { name })),
  }),
  serverCommand({
    typed: 'bridges deliver <name>',
    about: 'assign the queue and dead letters of a renamed or removed bridge to another bridge',
    args: { name: FORMER_NAME },
    flags: { to: { type: 'string', demandOption: true, describe: 'the bridge that delivers the queue' } },
    examples: [
      {
        typed: 'bridges deliver cloud --to head_office',
        does: 'deliver the old queue after renaming cloud to head_office',
      },
    ],
    run: async ({ name, to }, { client, result }) => {
      const output = await client.call((await operations()).assignBridgeQueue, { name, to });
      return result(output, output.message.replace(/\.$/, ''));
    },
  }),
  serverCommand({
    typed: 'bridges discard <name>',
    about: 'delete the queue of a renamed or removed bridge',
    args: { name: FORMER_NAME },
    flags: PREVIEW_FLAGS,
    examples: [{ typed: 'bridges discard cloud', does: 'delete the queued messages without sending them' }],
    run: async ({ name }, { client, report }) =>
      report(await client.call((await operations()).deleteBridgeQueue, { name }), asLine),
  }),
  localCommand({
    typed: 'bridges import <file>',
    about: 'convert the bridges of a mosquitto.conf to settings, and print them',
    args: {
      file: {
        type: 'string',
        demandOption: true,
        describe: 'the path of mosquitto.conf; included files are also read',
      },
    },
    flags: JSON_FLAG,
    examples: [
      {
        typed: 'bridges import /etc/mosquitto/mosquitto.conf >> robust-server.toml',
        does: 'append the settings; unsupported options become comments',
      },
    ],
    run: async ({ file }, { result, remark }) => {
      const { importBridges } = await import('@robustmq/mosquitto-import');
      const { settings, note } = await importBridges(file);
      result({ settings }, settings === '' ? [] : settings);
      if (note !== undefined) remark(note);
    },
  }),
];
