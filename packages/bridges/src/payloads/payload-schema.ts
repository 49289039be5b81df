// Checks payloads against a JSON Schema of draft 2020-12.
//
// Only the keywords below are allowed. With the others, such as `pattern`, `uniqueItems` and references, a payload of a
// few bytes can keep the validator busy for seconds. The validator would also ignore a misspelled or malformed keyword,
// and accept every payload.

import { MaxEvaluationsError, type OutputUnit, type Schema, Validator } from '@cfworker/json-schema';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Reason } from '../contract/reason.js';

/** A mistake in a schema. */
export class SchemaError extends Error {}

const SCHEMA_DEPTH_MAX = 32;
/** How often a subschema may be applied to a part of one payload. */
export const EVALUATIONS_MAX = 500_000;
/** A payload chooses its field names, and the reason must fit into a user property. */
const DETAIL_LENGTH_MAX = 500;

const TYPES: readonly unknown[] = ['object', 'array', 'string', 'number', 'integer', 'boolean', 'null'];
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const isList = (value: unknown): value is unknown[] => Array.isArray(value) && value.length > 0;

interface ValueRule {
  readonly accepts: (value: unknown) => boolean;
  readonly expected: string;
}

const NUMBER: ValueRule = { accepts: (value) => typeof value === 'number', expected: 'a number' };
const COUNT: ValueRule = { accepts: (value) => Number.isInteger(value) && Number(value) >= 0, expected: 'a count' };

const KEYWORDS: Readonly<
  Record<string, ValueRule | 'schema' | 'a list of schemas' | 'an object of schemas' | 'annotation'>
> = {
  type: {
    accepts: (value) => TYPES.includes(value) || (isList(value) && value.every((one) => TYPES.includes(one))),
    expected: `one or a list of ${TYPES.join(', ')}`,
  },
  enum: { accepts: isList, expected: 'a list of values' },
  const: { accepts: () => true, expected: 'a value' },
  minimum: NUMBER,
  maximum: NUMBER,
  exclusiveMinimum: NUMBER,
  exclusiveMaximum: NUMBER,
  multipleOf: { accepts: (value) => typeof value === 'number' && value > 0, expected: 'a number above 0' },
  minLength: COUNT,
  maxLength: COUNT,
  required: {
    accepts: (value) => Array.isArray(value) && value.every((one) => typeof one === 'string'),
    expected: 'a list of field names',
  },
  properties: 'an object of schemas',
  additionalProperties: 'schema',
  minProperties: COUNT,
  maxProperties: COUNT,
  items: 'schema',
  prefixItems: 'a list of schemas',
  minItems: COUNT,
  maxItems: COUNT,
  allOf: 'a list of schemas',
  anyOf: 'a list of schemas',
  oneOf: 'a list of schemas',
  not: 'schema',
  if: 'schema',
  then: 'schema',
  else: 'schema',
  $schema: 'annotation',
  $id: 'annotation',
  $comment: 'annotation',
  title: 'annotation',
  description: 'annotation',
  default: 'annotation',
  examples: 'annotation',
};

/** The errors of these keywords only say that a part has failed, and precede the error of that part. */
const WRAPPERS: ReadonlySet<string> = new Set([
  'properties',
  'additionalProperties',
  'items',
  'prefixItems',
  'allOf',
  'if',
]);

export class PayloadSchema {
  readonly filter: string;
  readonly #validator: Validator;

  /** Throws SchemaError. */
  constructor(filter: string, text: string) {
    this.filter = filter;
    const options = { maxErrors: SCHEMA_DEPTH_MAX + 1, maxEvaluations: EVALUATIONS_MAX };
    this.#validator = new Validator(checked(parse(text), '#', 0), options);
  }

  /** Returns undefined if the payload is valid. */
  violationOf(json: unknown): Reason | undefined {
    const subject = `the schema of ${this.filter}`;
    try {
      if (this.#validator.is(json)) return undefined;
      const { errors } = this.#validator.validate(json);
      const error = errors.find(({ keyword }) => !WRAPPERS.has(keyword)) ?? errors.at(-1);
      // Even a field name may be a secret, so the log gets only the path within the schema.
      const why = `the payload violates ${subject}`;
      return { why: `${why}, at ${error?.keywordLocation}`, unredacted: `${why}: ${error && detailOf(error)}` };
    } catch (error) {
      if (!(error instanceof MaxEvaluationsError)) throw error;
      return { why: `the payload needs more than ${EVALUATIONS_MAX} checks against ${subject}` };
    }
  }
}

/** The location is URI-encoded, so only the text can have a character that MQTT forbids. */
const detailOf = ({ instanceLocation, error }: OutputUnit): string =>
  `${instanceLocation.slice(0, DETAIL_LENGTH_MAX)}: ${error.slice(0, DETAIL_LENGTH_MAX).replace(/\p{C}/gu, '?')}`;

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new SchemaError(`it is not valid JSON: ${errorMessage(error)}`);
  }
}

/** Returns the schema without its annotations, since `$schema` would select another draft. */
function checked(schema: unknown, path: string, depth: number): Schema | boolean {
  if (typeof schema === 'boolean') return schema;
  if (!isObject(schema)) throw new SchemaError(`${path} must be a schema: an object, true or false`);
  if (depth === SCHEMA_DEPTH_MAX) throw new SchemaError(`${path} is nested more than ${SCHEMA_DEPTH_MAX} levels deep`);
  const kept = Object.entries(schema).filter(([keyword]) => KEYWORDS[keyword] !== 'annotation');
  return Object.fromEntries(kept.map(([keyword, value]) => [keyword, checkedValue(keyword, value, path, depth + 1)]));
}

function checkedValue(keyword: string, value: unknown, parent: string, depth: number): unknown {
  const path = `${parent}/${keyword}`;
  const rule = Object.hasOwn(KEYWORDS, keyword) ? KEYWORDS[keyword] : undefined;
  if (rule === undefined)
    throw new SchemaError(`${path} is not supported; the keywords are ${Object.keys(KEYWORDS).join(', ')}`);
  if (rule === 'schema') return checked(value, path, depth);
  if (rule === 'a list of schemas' && isList(value))
    return value.map((one, index) => checked(one, `${path}/${index}`, depth));
  if (rule === 'an object of schemas' && isObject(value))
    return Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, checked(one, `${path}/${name}`, depth)]),
    );
  if (typeof rule === 'object' && rule.accepts(value)) return value;
  throw new SchemaError(`${path} must be ${typeof rule === 'object' ? rule.expected : rule}`);
}
