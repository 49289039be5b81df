// Metrics for open handles, active resources and file descriptors. They replace the prom-client defaults of the same
// names, which enumerate everything twice per scrape and block the event loop meanwhile.

import { existsSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import type { Clock } from '@robustmq/stdx/clock';
import type { MetricSample } from '@robustmq/stdx/metrics';

type CountsByKind = ReadonlyMap<string, number>;

/** A count is cached for this many times as long as the counting took. Counting thus uses at most 0.1% of the time. */
const CACHE_FACTOR = 1000;
const DESCRIPTOR_DIRECTORY = '/proc/self/fd';

/** A count by kind that is cached briefly. */
class CachedCount {
  readonly #clock: Clock;
  /** Returns the kind of each item to be counted. */
  readonly #listKinds: () => readonly string[];
  #counted: CountsByKind = new Map();
  #cachedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, kinds: () => readonly string[]) {
    this.#clock = clock;
    this.#listKinds = kinds;
  }

  byKind(): readonly MetricSample[] {
    return [...this.#read()].map(([type, value]) => ({ labels: { type }, value }));
  }

  all(): number {
    return [...this.#read().values()].reduce((sum, count) => sum + count, 0);
  }

  #read(): CountsByKind {
    const fromMs = this.#clock.now();
    if (fromMs < this.#cachedUntilMs) return this.#counted;
    const counted = new Map<string, number>();
    for (const kind of this.#listKinds()) counted.set(kind, (counted.get(kind) ?? 0) + 1);
    const untilMs = this.#clock.now();
    this.#cachedUntilMs = untilMs + (untilMs - fromMs) * CACHE_FACTOR;
    this.#counted = counted;
    return counted;
  }
}

interface Collector {
  readonly help: string;
  readonly read: () => number | readonly MetricSample[] | Promise<number>;
}

/** Returns the collectors, by metric name. */
export function openHandles(clock: Clock): ReadonlyMap<string, Collector> {
  const handles = new CachedCount(clock, () => activeHandles().map((one) => one?.constructor?.name ?? 'Object'));
  const resources = new CachedCount(clock, () => process.getActiveResourcesInfo());
  const byType = 'Every handle type is C++ class name.';
  return new Map<string, Collector>([
    [
      'nodejs_active_handles',
      { help: `Number of active libuv handles grouped by handle type. ${byType}`, read: () => handles.byKind() },
    ],
    ['nodejs_active_handles_total', { help: 'Total number of active handles.', read: () => handles.all() }],
    [
      'nodejs_active_resources',
      {
        help: 'Number of active resources that are currently keeping the event loop alive, grouped by async resource type.',
        read: () => resources.byKind(),
      },
    ],
    ['nodejs_active_resources_total', { help: 'Total number of active resources.', read: () => resources.all() }],
    ...(existsSync(DESCRIPTOR_DIRECTORY)
      ? [['process_open_fds', { help: 'Number of open file descriptors.', read: openDescriptors }] as const]
      : []),
  ]);
}

/** Node.js has no public API for these handles. prom-client uses the same private function. */
function activeHandles(): readonly (object | undefined)[] {
  // missing from the Node.js type declarations
  const { _getActiveHandles: read } = process as { readonly _getActiveHandles?: () => object[] };
  return read?.call(process) ?? [];
}

/** Since Linux 6.2, the size of the directory is the descriptor count. Older kernels need an asynchronous readdir. */
async function openDescriptors(): Promise<number> {
  const { size } = await stat(DESCRIPTOR_DIRECTORY);
  return size > 0 ? size : (await readdir(DESCRIPTOR_DIRECTORY)).length - 1; // excludes the descriptor of readdir itself
}
