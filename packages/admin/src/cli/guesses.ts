// What users try before they read the help, beyond singular nouns and the common verbs (cli-parser/resolve-guesses.ts).
// A guess runs only if it has one meaning. Otherwise its error says what to type.

import { type Config, formatAddress, RuntimeError, settingForFlag } from '@robustmq/node-runtime';
import type { Guesses } from '../cli-parser/resolve-guesses.js';

const each = (keys: readonly string[], value: string): Record<string, string> =>
  Object.fromEntries(keys.map((key) => [key, value]));

const inFile = (table: string, setting: string, then: string) =>
  `${table} are declared in the configuration file: add a [${table}.NAME] table with ${setting}, and ${then}`;
const notInFile = (table: string, then: string) =>
  `${table} are declared in the configuration file: remove the table [${table}.NAME], and ${then}`;

/** These commands use the settings. The others only find a server with them. */
const WITH_SETTINGS = ['start', 'config check', 'config print'];

export const GUESSES: Guesses = {
  commands: {
    ...each(['run', 'serve'], 'start'),
    shutdown: 'stop',
    pub: 'publish',
    sub: 'subscribe',
    ...each(['config show', 'config dump', 'config list', 'config view'], 'config print'),
    ...each(['config validate', 'config verify', 'config test'], 'config check'),
    'backups verify': 'backups check',
    'clients disconnect': 'clients kick',
    'journal resume': 'journal serve',
    'nodes serve': 'nodes resume',
  },
  flags: {
    '*': { ...each(['data-dir', 'datadir', 'data'], 'data-path'), 'config-file': 'config' },
    'queues add': each(['topic', 'topic-filter'], 'filter'),
    publish: {
      ...each(['t', 'topic'], '<topic>'),
      ...each(['m', 'message', 'payload'], '<text>'),
      q: 'qos',
      r: 'retain',
    },
    subscribe: each(['t', 'topic'], '<filter>'),
  },
  argumentFlags: {
    ...each(WITH_SETTINGS, 'config'),
    ...each(['backups list', 'backups check', 'restore'], 'from'),
    'backups add': 'to',
    'queues add': 'filter',
  },
  advice: {
    'streams add': inFile('streams', 'filter = "sensors/#"', 'run "reload"'),
    'streams delete': notInFile('streams', 'run "reload"'),
    'groups add':
      'a share group exists while it has members. "queues add NAME --filter FILTER" creates a queue, with retries and dead letters unless you add --max-deliveries off --retry-delay off',
    'groups delete': 'a share group ends with its last member, and "queues delete NAME" deletes a queue',
    ...each(['decommission', 'journal delete'], '"nodes delete NAME" removes a node from the cluster'),
    ...each(['broker', 'brokers'], 'a broker is a node, so use "nodes list" and the other commands of "nodes --help"'),
    'bridges add': inFile('bridges', 'url and out', 'run "reload"'),
    'bridges delete': notInFile('bridges', 'run "reload"'),
    ...each(
      ['users add --password', 'users add -p', 'users add -P', 'users add ARGUMENT'],
      'other users could see a password on the command line. "users add NAME" prompts for it, "users add NAME < FILE" reads it from standard input, and --generate creates one',
    ),
    ...each(['start --verbose', 'start --debug', 'start -v'], 'use --set log.level=debug'),
    ...each(
      ['queues clear', 'queues purge', 'queues empty'],
      '"queues delete NAME" deletes its jobs, and "queues add NAME --filter FILTER" creates it again',
    ),
    ...each(
      ['config init', 'config generate', 'config add', 'init'],
      '"config print > robust-server.toml" writes a file with the defaults',
    ),
    'config set': 'edit the configuration file and run "reload" or "config apply FILE", or use "start --set KEY=VALUE"',
    'config get': '"config print" lists all settings with their values',
    'config reload': 'did you mean "reload"?',
    ...each(['check', 'validate'], 'did you mean "config check"?'),
    ...each(
      ['session', 'sessions'],
      '"clients list" shows the connected clients, and "clients list --offline" the other sessions',
    ),
    cluster: '"nodes list" shows the nodes of the cluster, and "status" shows its health',
    ...each(['health', 'info'], 'did you mean "status"?'),
    ...each(['install', 'systemd'], '"service" prints a script that sets up a systemd service'),
    migrate: 'did you mean "import NAME"?',
    backups: 'use "backups add --to NAME", "backups list" or "backups check"',
    'backups restore': 'did you mean "restore --from NAME"?',
    'backups delete': '"backups add --keep N" deletes all but the newest N',
  },
  setting: (command, flag, value) => (WITH_SETTINGS.includes(command) ? settingForFlag(flag, value) : undefined),
};

/** Unlisted flags that stand for a setting. */
export const SETTING_FLAGS = {
  port: { type: 'string', hidden: true },
  'log-level': { type: 'string', hidden: true },
} as const;

export interface SettingFlags {
  readonly port?: string | undefined;
  readonly logLevel?: string | undefined;
}

/** Returns them as `key=value`. `--port` keeps the configured host, so that it never exposes a local listener. */
export function settingsOfFlags({ port, logLevel }: SettingFlags, configured: () => Config): string[] {
  const ofLog = logLevel === undefined ? [] : [`log.level=${logLevel.toLowerCase()}`];
  if (port === undefined) return ofLog;
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535)
    throw new RuntimeError('USAGE', `--port must be a number from 0 to 65535, not "${port}"`);
  const { bind } = configured().mqtt.listeners.tcp;
  if (bind === 'off')
    throw new RuntimeError(
      'USAGE',
      `--port is for the TCP listener, which is off: use --set mqtt.listeners.NAME.bind=HOST:${port}`,
    );
  return [...ofLog, `mqtt.listeners.tcp.bind=${formatAddress({ host: bind.host, port: Number(port) })}`];
}
