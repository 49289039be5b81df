// With TEST_COSTS=FILE, each test file appends its cost to FILE: CPU seconds, elapsed seconds and its path. CPU time
// includes the servers that the file has started, and depends little on the load of the machine. Linux only.
import { appendFileSync, readFileSync } from 'node:fs';

const TICKS_PER_SECOND = 100;

/** Returns the function that records the cost since this call. */
export function measureCost(testPath) {
  const file = process.env.TEST_COSTS;
  if (file === undefined) return () => {};
  const startCpu = cpuSeconds();
  const startMs = performance.now();
  return () => {
    const seconds = [cpuSeconds() - startCpu, (performance.now() - startMs) / 1000];
    appendFileSync(file, `${seconds.map((value) => value.toFixed(1)).join('\t')}\t${testPath}\n`);
  };
}

/** Adds utime, stime, cutime and cstime: fields 14 to 17 in proc_pid_stat(5). Field 2 is a name in parentheses. */
function cpuSeconds() {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}
