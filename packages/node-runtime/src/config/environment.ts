// The only file that reads settings from the environment. All other code takes arguments, so that tests, embedded
// brokers and several servers on one machine have no hidden settings.

import { timeZoneOf } from './time-zone.js';

export interface Environment {
  /** The ROBUSTMQ_ variables, except those in NOT_SETTINGS. */
  readonly settings: Readonly<Record<string, string>>;
  /**
   * Variables that are ignored because their names look like Kubernetes service variables (`…_PORT`), although they
   * appear to be set by hand.
   */
  readonly ignored?: readonly string[];
  /** The values of the `ignored` variables, by name. */
  readonly ignoredValues?: Readonly<Record<string, string>>;
  /** NO_COLOR is set and not empty (https://no-color.org), or TERM is dumb. */
  readonly noColor: boolean;
  /** ROBUSTMQ_DEBUG is set, not empty and not 0: errors are printed with their stack. */
  readonly debug: boolean;
  /** The value of PATH. */
  readonly path?: string;
  /** SUDO_USER: the user who ran this process with sudo. */
  readonly sudoUser?: string;
  /** ROBUSTMQ_CONFIG: the configuration file of commands without `--config`. */
  readonly configFile?: string;
  /** ROBUSTMQ_TOKEN: the API token of commands with `--url`. */
  readonly token?: string;
  /** ROBUSTMQ_MEMORY_LIMIT_MIB: the memory limit from which the launcher derived the heap limit. */
  readonly memoryLimitMiB?: number;
  /** Why the time zone in the variable TZ cannot be used, and what to do. */
  readonly zoneProblem?: string;
}

export const ENVIRONMENT_PREFIX = 'ROBUSTMQ_';

/** Variables for the launcher, runMain or commands. They are not settings and are not reported as unknown. */
const NOT_SETTINGS = new Set([
  'ROBUSTMQ_NODE',
  'ROBUSTMQ_NODE_OPTIONS',
  'ROBUSTMQ_MEMORY_LIMIT_MIB',
  'ROBUSTMQ_CONFIG',
  'ROBUSTMQ_DEBUG',
  'ROBUSTMQ_TOKEN',
]);

/** Variables that Kubernetes and Docker links inject into every container if a service is named robustmq. */
const SERVICE_VARIABLES =
  /^ROBUSTMQ_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?)$/;

export function readEnvironment(variables: NodeJS.ProcessEnv = process.env): Environment {
  const settings: Record<string, string> = {};
  const ignored: Record<string, string> = {};
  for (const [name, value] of Object.entries(variables)) {
    if (value === undefined || !name.startsWith(ENVIRONMENT_PREFIX)) continue;
    if (NOT_SETTINGS.has(name)) continue;
    // An injected variable has SERVICE_ or a port number in its name, or a URL as its value. It needs no warning.
    if (!SERVICE_VARIABLES.test(name)) settings[name] = value;
    else if (!/SERVICE_|PORT_\d/.test(name) && !/^(tcp|udp|sctp):\/\//.test(value)) ignored[name] = value;
  }
  const debug = variables['ROBUSTMQ_DEBUG'] ?? '';
  const { SUDO_USER: sudoUser, ROBUSTMQ_TOKEN: token } = variables;
  const memoryLimitMiB = Number(variables['ROBUSTMQ_MEMORY_LIMIT_MIB']);
  const configFile = variables['ROBUSTMQ_CONFIG']?.replace(/[\r\n]+$/, '');
  return {
    settings,
    ...(configFile && { configFile }),
    ...(sudoUser && { sudoUser }),
    ...(token && { token }),
    ...(memoryLimitMiB > 0 && { memoryLimitMiB }),
    ...(Object.keys(ignored).length > 0 && { ignored: Object.keys(ignored), ignoredValues: ignored }),
    noColor: (variables['NO_COLOR'] ?? '') !== '' || variables['TERM'] === 'dumb',
    debug: debug !== '' && debug !== '0',
    path: variables['PATH'] ?? '',
  };
}

/** The environment of a child process with more Node options. The single executable takes none as arguments. */
export function withNodeOptions(
  options: readonly string[],
  variables: NodeJS.ProcessEnv = process.env,
): NodeJS.ProcessEnv {
  return { ...variables, NODE_OPTIONS: [variables['NODE_OPTIONS'] ?? '', ...options].join(' ') };
}

/** Replaces TZ with a name that Node.js reads correctly, so that all code parses and prints local times alike. */
export function applyTimeZone(
  nowMs: number,
  variables: NodeJS.ProcessEnv = process.env,
): Pick<Environment, 'zoneProblem'> {
  const given = variables['TZ'];
  if (given === undefined) return {};
  const zone = timeZoneOf(given, nowMs);
  if (zone !== given) variables['TZ'] = zone ?? 'UTC';
  if (zone !== undefined) return {};
  return {
    zoneProblem: `TZ=${JSON.stringify(given)} is not a known time zone: set TZ to a name such as Europe/Berlin`,
  };
}

/** Maps `ROBUSTMQ_MQTT__LISTENERS__TCP__BIND` to the setting path `mqtt.listeners.tcp.bind`. */
export function settingOfVariable(name: string): readonly string[] {
  return name
    .slice(ENVIRONMENT_PREFIX.length)
    .split('__')
    .map((part) => part.toLowerCase());
}
