/** The fields that every simulation reports for a seed. */
interface SeedReport {
  readonly violation: string | undefined;
}

interface SeedOptions {
  readonly seed: number;
  readonly seconds: number;
  /** Values above 0 vary the packet delays. */
  readonly timing: number;
  /** Receives a line for each event. Not every simulation supports it. */
  readonly story?: (line: string) => void;
}

/** Reads its parameters from the process arguments: from, count, seconds, stride, until, story, timings. */
export async function runSeeds(simulate: (options: SeedOptions) => Promise<SeedReport>): Promise<void> {
  const [from = '1', count = '1', seconds = '60', stride = '1', until = 'end', story = 'none'] = process.argv.slice(2);
  const timings = process.argv[8]?.split(',').map(Number) ?? [0];
  let rejection: unknown;
  process.on('unhandledRejection', (reason) => {
    rejection ??= reason;
    if (story === 'story')
      process.stderr.write(`nobody handled ${reason instanceof Error ? reason.stack : String(reason)}\n`);
  });
  for (let i = 0; i < Number(count) * timings.length; i++) {
    rejection = undefined;
    const seed = Number(from) + Math.floor(i / timings.length) * Number(stride);
    const timing = timings[i % timings.length] ?? 0;
    const telling = story === 'story' ? { story: (line: string) => void process.stderr.write(`${line}\n`) } : {};
    const report = await simulate({ seed, seconds: Number(seconds), timing, ...telling });
    const violation = report.violation ?? (rejection === undefined ? undefined : `nobody handled ${String(rejection)}`);
    process.stdout.write(`${JSON.stringify({ ...report, timing, violation })}\n`);
    if (violation !== undefined && until === 'violation') break;
  }
}
