// Compiles the expressions of `when` and `changed`.
//
//   - A missing field or a wrong type is an error, so that a renamed field cannot silence an alarm. The exception is a
//     comparison with the literal null, which a missing field equals.
//   - A field that is null is neither equal to nor ordered with any other value.
//   - `&&` and `||` read their right side only if they need it.

import { userProperty } from '@robustmq/mqtt-broker/client/internal';
import type { Content, SinkMessage } from '../contract/sink-interface.js';
import {
  type Comparison,
  ExpressionError,
  numberOf,
  type Operand,
  parseExpression,
  type SyntaxNode,
} from './expression-parser.js';
import { PayloadError } from './message-fields.js';

export type Envelope = Pick<SinkMessage, 'topic' | 'wildcards' | 'properties'>;

/** Throws PayloadError. */
export type Evaluate<Result> = (content: Content, envelope: Envelope) => Result;

type Type = 'text' | 'a number' | 'a boolean' | 'null' | 'an object or an array';

interface Compiled {
  /** Yields undefined for a missing value. */
  readonly read: Evaluate<unknown>;
  /** Undefined if it depends on the message. */
  readonly type: Type | undefined;
  /** The first operand, for error messages. */
  readonly first: Operand;
  readonly isLiteral?: boolean;
}

/** An object or an array of a payload, which only `changed` compares. */
class Structure {
  readonly text: () => string;

  constructor(text: () => string) {
    this.text = text;
  }
}

/** `wildcardCount` is the most that a route has. Throws ExpressionError. */
export const compileCondition = (text: string, wildcardCount: number): Evaluate<boolean> =>
  asBoolean(compile(parseExpression(text), wildcardCount));

/** The result is a text that differs whenever the expression's value does. Throws ExpressionError. */
export function compileValue(text: string, wildcardCount: number): Evaluate<string> {
  const compiled = compile(parseExpression(text), wildcardCount);
  if (compiled.isLiteral) throw new ExpressionError('a constant never changes: use a placeholder', compiled.first.at);
  const read = required(compiled);
  return (content, envelope) => {
    const value = read(content, envelope);
    if (value instanceof Structure) return value.text();
    return typeof value === 'string' ? JSON.stringify(value) : String(value);
  };
}

function compile(node: SyntaxNode, wildcardCount: number): Compiled {
  if (node.type === 'Value') return { read: () => node.value, type: typeOf(node.value), first: node, isLiteral: true };
  if (node.type === 'Placeholder') return { ...placeholderOf(node, wildcardCount), first: node };
  if (node.type === 'UnaryExpression') {
    const argument = compile(node.argument, wildcardCount);
    const holds = asBoolean(argument);
    return { read: (content, envelope) => !holds(content, envelope), type: 'a boolean', first: argument.first };
  }
  const { operator } = node;
  const left = compile(node.left, wildcardCount);
  const right = compile(node.right, wildcardCount);
  const read = operator === '&&' || operator === '||' ? logic(operator, left, right) : compare(operator, left, right);
  return { read, type: 'a boolean', first: left.first };
}

function placeholderOf(
  { placeholder, text, at }: Extract<Operand, { type: 'Placeholder' }>,
  wildcardCount: number,
): Pick<Compiled, 'read' | 'type'> {
  switch (placeholder.kind) {
    case 'json':
      return { read: fieldOf((json) => json), type: undefined };
    case 'field':
      return { read: fieldOf(placeholder.find), type: undefined };
    case 'payload':
      return { read: (content) => content.text, type: 'text' };
    case 'bytes':
      return { read: ({ bytes }) => bytes.toString('hex'), type: 'text' };
    case 'topic':
      return { read: (_, { topic }) => topic, type: 'text' };
    case 'property':
      return { read: (_, { properties }) => userProperty(properties, placeholder.name), type: 'text' };
    case 'wildcard':
      if (placeholder.index >= wildcardCount)
        throw new ExpressionError(`no route in out has a wildcard for ${text}`, at);
      return { read: (_, { wildcards }) => wildcards[placeholder.index], type: 'text' };
    case 'id':
    case 'time':
    case 'received':
      throw new ExpressionError(`${text} can be used only in columns`, at);
  }
}

/** The exact form of a payload takes a second parse, so only a value that needs it is read from there. */
const fieldOf =
  (find: (json: unknown) => unknown): Evaluate<unknown> =>
  (content) => {
    const value = find(content.json);
    if (typeof value === 'object' && value !== null) return new Structure(() => content.exactTextAt(find) ?? '');
    const isRounded = typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
    return isRounded ? numberOf(content.exactTextAt(find) ?? '') : value;
  };

function typeOf(value: unknown): Type {
  if (typeof value === 'number' || typeof value === 'bigint') return 'a number';
  if (typeof value === 'string') return 'text';
  if (typeof value === 'boolean') return 'a boolean';
  return value === null ? 'null' : 'an object or an array';
}

const required =
  ({ read, first: { text } }: Compiled): Evaluate<unknown> =>
  (content, envelope) => {
    const value = read(content, envelope);
    if (value === undefined) throw new PayloadError(`${text} is missing`);
    return value;
  };

function asBoolean(operand: Compiled): Evaluate<boolean> {
  const { type, first, isLiteral } = operand;
  if (isLiteral || (type !== undefined && type !== 'a boolean'))
    throw new ExpressionError(`${first.text} is not a condition: compare it with something`, first.at);
  const read = required(operand);
  return (content, envelope) => {
    const value = read(content, envelope);
    if (typeof value === 'boolean') return value;
    throw new PayloadError(`${first.text} is ${typeOf(value)}, but must be true or false`);
  };
}

function logic(operator: '&&' | '||', left: Compiled, right: Compiled): Evaluate<boolean> {
  const first = asBoolean(left);
  const second = asBoolean(right);
  return operator === '&&'
    ? (content, envelope) => first(content, envelope) && second(content, envelope)
    : (content, envelope) => first(content, envelope) || second(content, envelope);
}

/** The operands have one type, except that a number may meet a bigint, which `===` never finds equal. */
const COMPARE: Readonly<Record<Comparison, (a: number, b: number) => boolean>> = {
  '==': (a, b) => a <= b && a >= b,
  '!=': (a, b) => a < b || a > b,
  '<': (a, b) => a < b,
  '<=': (a, b) => a <= b,
  '>': (a, b) => a > b,
  '>=': (a, b) => a >= b,
};

function compare(operator: Comparison, left: Compiled, right: Compiled): Evaluate<boolean> {
  const isEquality = operator === '==' || operator === '!=';
  const mistake = mistakeIn(left, right, isEquality);
  if (mistake !== undefined) throw new ExpressionError(mistake, right.first.at);
  if (left.type === 'null' || right.type === 'null') {
    const { read } = left.type === 'null' ? right : left;
    return (content, envelope) => ((read(content, envelope) ?? null) === null) === (operator === '==');
  }
  const readLeft = required(left);
  const readRight = required(right);
  const holds = COMPARE[operator];
  return (content, envelope) => {
    const a = readLeft(content, envelope);
    const b = readRight(content, envelope);
    if (a === null || b === null) return isEquality && (a === b) === (operator === '==');
    const type = typeOf(a);
    if (type === typeOf(b) && isComparable(type, isEquality)) return holds(a as number, b as number);
    const [field, value, other] = left.type === undefined ? [left, a, b] : [right, b, a];
    throw new PayloadError(
      `${field.first.text} is ${typeOf(value)}, which ${operator} cannot compare with ${typeOf(other)}`,
    );
  };
}

const isComparable = (type: Type, isEquality: boolean): boolean =>
  type === 'a number' || type === 'text' || (isEquality && type !== 'an object or an array');

/** Finds a comparison that no message can pass. */
function mistakeIn(left: Compiled, right: Compiled, isEquality: boolean): string | undefined {
  if (left.isLiteral && right.isLiteral) return 'two constants are compared: use a placeholder';
  const types = [left.type, right.type].filter((type) => type !== undefined);
  const unordered = types.find((type) => !isComparable(type, isEquality));
  if (unordered !== undefined) return `${unordered} has no order: use == or !=, and join comparisons with &&`;
  if (types.includes('null') || new Set(types).size < 2) return undefined;
  return `${left.type} is compared with ${right.type}: put text in quotes, or read the payload with \${json}`;
}
