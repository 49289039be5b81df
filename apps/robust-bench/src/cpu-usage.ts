// Reads CPU time and memory from /proc. It covers the broker, this process, and the whole machine, which shows the
// background load. The values are undefined on systems other than Linux, and for a process that has exited.

import { readFileSync } from 'node:fs';

/** USER_HZ, which Linux fixes at 100 for /proc. */
const TICKS_PER_SECOND = 100;

export interface CpuTime {
  /** The user and system time of this process, in seconds. */
  readonly client: number;
  /**
   * The total CPU time of the broker processes, in seconds. Undefined if there are no such processes, or if any of them
   * cannot be read.
   */
  readonly broker: number | undefined;
  /** The time of each broker process, in order. */
  readonly brokers: readonly (number | undefined)[];
  /** The time of all processes plus steal time, in seconds. */
  readonly machine: number | undefined;
}

export function readCpuTime(brokerPids: readonly number[]): CpuTime {
  const { user, system } = process.cpuUsage();
  const brokers = brokerPids.map((pid) => readTicks(`/proc/${pid}/stat`, ticksOfProcess));
  return {
    client: (user + system) / 1e6,
    broker: brokers.length === 0 ? undefined : total(brokers),
    brokers,
    machine: readTicks('/proc/stat', ticksOfMachine),
  };
}

/** Returns the total resident memory of the processes, in bytes. */
export function readResidentBytes(pids: readonly number[]): number | undefined {
  if (pids.length === 0) return undefined;
  return total(
    pids.map((pid) => parseProc(`/proc/${pid}/status`, (text) => 1024 * Number(/^VmRSS:\s+(\d+)/m.exec(text)?.[1]))),
  );
}

function total(values: readonly (number | undefined)[]): number | undefined {
  let sum = 0;
  for (const value of values) {
    if (value === undefined) return undefined;
    sum += value;
  }
  return sum;
}

function readTicks(file: string, ticksIn: (text: string) => number): number | undefined {
  const ticks = parseProc(file, ticksIn);
  return ticks === undefined ? undefined : ticks / TICKS_PER_SECOND;
}

function parseProc(file: string, parse: (text: string) => number): number | undefined {
  try {
    const value = parse(readFileSync(file, 'latin1'));
    return Number.isFinite(value) ? value : undefined;
  } catch {
    return undefined; // not Linux, or the process has exited
  }
}

/**
 * Sums fields 14 and 15. Fields are counted from the closing parenthesis of the process name, because the name may
 * contain spaces.
 */
export function ticksOfProcess(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return Number(fields[11]) + Number(fields[12]);
}

/** Sums the busy columns of the first line: user nice system idle iowait irq softirq steal. */
export function ticksOfMachine(stat: string): number {
  const [user, nice, system, , , irq, softirq, steal] = (/^cpu +(.*)/.exec(stat)?.[1] ?? '').split(' ').map(Number);
  return [user, nice, system, irq, softirq, steal].reduce<number>((sum, ticks) => sum + (ticks ?? Number.NaN), 0);
}
