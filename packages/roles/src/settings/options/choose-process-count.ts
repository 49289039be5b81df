// Determines the number of server processes (mqtt.processes).

import { availableParallelism } from 'node:os';
import { RuntimeError } from '@robustmq/node-runtime';

/**
 * The maximum process count for `auto`. The main process cannot keep more processes busy. To use more cores, run more
 * nodes.
 */
const AUTO_MAX = 8;
/** The first Node.js version in which processes can share a port. */
const NODE_MIN = [22, 12] as const;

/** Below this process count, the main process has enough capacity to accept connections as well. */
const SERVES_ONLY_FROM = 4;

export interface Machine {
  readonly cores: number;
  readonly platform: string;
  /** The Node.js version, such as 22.12.0. */
  readonly version: string;
}

export const thisMachine = (): Machine => ({
  cores: availableParallelism(),
  platform: process.platform,
  version: process.versions.node,
});

export interface ProcessPlan {
  /** The process count, including the main process. */
  readonly processes: number;
  /**
   * The job of the main process: with `listens` it also accepts connections, and with `serves only` it leaves that to
   * the listener processes.
   */
  readonly here: 'listens' | 'serves only';
  /** The reason why `auto` resolved to one process. */
  readonly why?: string;
}

/** Errors: CONFIG_INVALID if several processes are requested but cannot share a port. */
export function processCount(request: number | 'auto', machine: Machine): ProcessPlan {
  const obstacle = request === 1 ? undefined : whyNoPortSharing(machine);
  if (obstacle === undefined) return planOf(request === 'auto' ? Math.min(machine.cores, AUTO_MAX) : request);
  if (request === 'auto') return { ...planOf(1), why: `mqtt.processes = "auto" is 1 here: ${obstacle}` };
  throw new RuntimeError('CONFIG_INVALID', `mqtt.processes is ${request}, but only 1 is possible here: ${obstacle}`);
}

const planOf = (processes: number): ProcessPlan => ({
  processes,
  here: processes < SERVES_ONLY_FROM ? 'listens' : 'serves only',
});

/** Returns advice for a single-process server with a saturated core, or undefined if more processes cannot help. */
export function adviceFor(machine: Machine): string | undefined {
  if (machine.cores === 1 || machine.platform !== 'linux') return undefined;
  const needed = whyNoPortSharing(machine) === undefined ? '' : ` and Node ${NODE_MIN.join('.')} or newer`;
  return `this server uses one of ${machine.cores} cores, and that core is saturated: with mqtt.processes = "auto"${needed} it uses all cores`;
}

function whyNoPortSharing({ platform, version }: Machine): string | undefined {
  if (platform !== 'linux') return `sharing a port between processes requires Linux, but this is ${platform}`;
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [majorMin, minorMin] = NODE_MIN;
  const isNewEnough = major > majorMin || (major === majorMin && minor >= minorMin);
  return isNewEnough
    ? undefined
    : `sharing a port between processes requires Node ${majorMin}.${minorMin} or newer, but this is ${version}`;
}
