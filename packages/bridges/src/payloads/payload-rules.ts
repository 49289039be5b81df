// Validates and compiles the settings with which a bridge reads payloads.

import { covers, overlaps, parseTopicTemplate } from '@robustmq/mqtt-broker/client/internal';
import { TopicRoutes } from '../contract/topic-routes.js';
import { BridgeError } from '../errors.js';
import { compileCondition, compileValue, type Evaluate } from './expression.js';
import { ExpressionError } from './expression-parser.js';
import { PayloadSchema, SchemaError } from './payload-schema.js';
import { CERTIFICATES_PREFIX } from './sparkplug-reader.js';

export interface PayloadSettings {
  readonly out: readonly string[];
  readonly when?: string | undefined;
  readonly changed?: string | undefined;
  readonly decode?: 'sparkplug' | undefined;
  /** The text of a JSON Schema by local topic filter. */
  readonly schema?: Readonly<Record<string, string>> | undefined;
}

interface OtherSettings {
  readonly in: readonly string[];
  readonly retain?: boolean | undefined;
  readonly max_age?: string | undefined;
}

/** Narrower filters have separate cursors, so data could overtake its birth. */
const WHOLE_GROUPS = /^spBv1\.0\/(?:[^/+#]+\/)?#$/;
const EXCERPT_LENGTH = 20;

const invalid = (message: string): BridgeError => new BridgeError('INVALID_PAYLOAD_RULE', message);

export class PayloadRules {
  readonly when: Evaluate<boolean> | undefined;
  readonly changed: Evaluate<string> | undefined;
  readonly schemas: readonly PayloadSchema[];
  readonly isDecoded: boolean;
  readonly filters: readonly string[];
  readonly #out: TopicRoutes;

  private constructor({ out, when, changed, decode, schema = {} }: PayloadSettings) {
    this.#out = TopicRoutes.of(out);
    if (out.length === 0)
      throw invalid('when, changed, schema and decode apply only to "out" routes, and there are none');
    const { wildcardCount, filters } = this.#out;
    this.when = compiled('when', when, (text) => compileCondition(text, wildcardCount));
    this.changed = compiled('changed', changed, (text) => compileValue(text, wildcardCount));
    this.schemas = Object.entries(schema).map(([filter, text]) => schemaOf(filter, text, filters));
    this.filters = filters;
    this.isDecoded = decode !== undefined;
  }

  /** Returns undefined if the bridge does not read payloads. Errors: INVALID_PAYLOAD_RULE, INVALID_ROUTE. */
  static of(settings: PayloadSettings): PayloadRules | undefined {
    const { when, changed, decode, schema = {} } = settings;
    return (when ?? changed ?? decode ?? Object.keys(schema)[0]) === undefined ? undefined : new PayloadRules(settings);
  }

  /** Refuses the combinations that would give the target a wrong result. Errors: INVALID_PAYLOAD_RULE. */
  checkUse(
    settings: OtherSettings,
    { isMqtt, streams }: { readonly isMqtt: boolean; readonly streams: readonly string[] | undefined },
  ): void {
    if (isMqtt && this.when !== undefined && settings.retain !== false)
      throw invalid('when needs retain = false, or the remote broker would retain an alarm after it has ended');
    const [twoWay] = this.#out.returningThrough(TopicRoutes.of(settings.in));
    if (this.changed !== undefined && twoWay !== undefined)
      throw invalid(`changed cannot see what the other side publishes to ${twoWay}: route it in one direction only`);
    if (!this.isDecoded) return;
    if (isMqtt) throw invalid('decode needs PostgreSQL, a webhook or Kafka: set it on the bridge that writes to those');
    if (this.schemas.length > 0) throw invalid('schema checks JSON payloads, so it cannot be combined with decode');
    if (settings.max_age !== undefined)
      throw invalid('decode needs every birth, which max_age may drop: remove max_age');
    if (this.#out.hasExclusions) throw invalid('decode needs every birth: replace the exclusions in "out" with when');
    const { filters } = this;
    const narrow = filters.find((filter) => !WHOLE_GROUPS.test(filter));
    if (narrow !== undefined)
      throw invalid(`decode needs births and data in order: replace ${narrow} with spBv1.0/# or spBv1.0/GROUP/#`);
    const unstored = [...filters, `${CERTIFICATES_PREFIX}#`].find((filter) =>
      streams?.every((one) => !covers(one, filter)),
    );
    if (unstored !== undefined)
      throw invalid(`decode needs a stream with filter = "${unstored}", to find the births of a backlog: add one`);
  }
}

function compiled<Result>(setting: string, text: string | undefined, compile: (text: string) => Result) {
  if (text === undefined) return undefined;
  try {
    return compile(text);
  } catch (error) {
    if (!(error instanceof ExpressionError)) throw error;
    const excerpt = text.slice(error.index, error.index + EXCERPT_LENGTH);
    const place = excerpt === '' ? 'the end' : JSON.stringify(excerpt);
    throw invalid(`${setting} is invalid at character ${error.index + 1} (${place}): ${error.message}`);
  }
}

function schemaOf(filter: string, text: string, outFilters: readonly string[]): PayloadSchema {
  const subject = `the schema of ${JSON.stringify(filter)}`;
  if (
    typeof parseTopicTemplate(filter, 'x', []) === 'string' ||
    outFilters.every((routed) => !overlaps(routed, filter))
  )
    throw invalid(`${subject} would check nothing: its key must be a filter of local topics that "out" forwards`);
  try {
    return new PayloadSchema(filter, text);
  } catch (error) {
    throw error instanceof SchemaError ? invalid(`${subject}: ${error.message}`) : error;
  }
}
