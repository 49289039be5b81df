import { type Logger, nullLogger, stderrLogger } from './logger.js';
import { nearestKey } from './spelling-suggestion.js';

/** Bounds the memory and the log if a caller passes data as options. */
const WARNINGS_MAX = 100;

/** Without a logger, a mistake in the calling program goes to stderr, where its developer sees it. */
export const loggerForMistakes = (logger: Logger = nullLogger): Logger =>
  logger === nullLogger ? stderrLogger('robustmq') : logger;

/** Warns once about each option that a call ignores. */
export class UnknownOptions {
  readonly #logger: Logger | undefined;
  readonly #reported = new Set<string>();

  constructor(logger?: Logger) {
    this.#logger = logger;
  }

  /** Ignores values that are not options objects, which the argument checks refuse. `remedies` are by name. */
  check(call: string, options: unknown, known: readonly string[], remedies?: ReadonlyMap<string, string>): void {
    if (typeof options !== 'object' || options === null || Symbol.iterator in options) return;
    for (const name in options) {
      if (known.includes(name) || Reflect.get(options, name) === undefined) continue;
      const problem = `${call} has no option ${name}`;
      if (this.#reported.has(problem) || this.#reported.size >= WARNINGS_MAX) continue;
      this.#reported.add(problem);
      const nearest = nearestKey(name, known);
      const advice = nearest === undefined ? `there are ${known.join(', ')}` : `did you mean ${nearest}?`;
      loggerForMistakes(this.#logger).warn(`${problem}, so it has no effect: ${remedies?.get(name) ?? advice}`);
    }
  }
}
