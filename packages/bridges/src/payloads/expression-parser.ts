// Parses the expressions of `when` and `changed`. jsep accepts much of JavaScript, so two hooks refuse everything
// except placeholders, literals, comparisons and logic. They do so while the position is still known.

import jsep from 'jsep';
import { type Placeholder, parsePlaceholder } from './message-fields.js';

const COMPARISONS = ['==', '!=', '<', '<=', '>', '>='] as const;
export type Comparison = (typeof COMPARISONS)[number];
export type Literal = string | number | bigint | boolean | null;

/** `at` is the index of the operand's first character. */
export type Operand = { readonly at: number; readonly text: string } & (
  | { readonly type: 'Value'; readonly value: Literal }
  | { readonly type: 'Placeholder'; readonly placeholder: Placeholder }
);

export type SyntaxNode =
  | Operand
  | { readonly type: 'UnaryExpression'; readonly argument: SyntaxNode }
  | {
      readonly type: 'BinaryExpression';
      readonly operator: Comparison | '&&' | '||';
      readonly left: SyntaxNode;
      readonly right: SyntaxNode;
    };

/** A mistake in an expression, at the character with this index. */
export class ExpressionError extends Error {
  readonly index: number;

  constructor(message: string, index: number) {
    super(message);
    this.index = index;
  }
}

/** These also bound the recursion of the parser and of the evaluation. */
export const EXPRESSION_LENGTH_MAX = 8192;
const NESTING_MAX = 32;

const WORDS: ReadonlyMap<string, Literal> = new Map([
  ['true', true],
  ['false', false],
  ['null', null],
]);
const NEXT = /^\s*(?:$|\)|(?:&&|\|\||[=!]=|[<>]=?)(?![=<>&|]))/;
const KNOWN_ESCAPES = /^(?:[^\\]|\\[nrtbfv\\'"])*$/;
const EXPECTED = {
  operand: `expected a placeholder such as \${json.celsius}, a number, text in quotes, true, false or null`,
  operator: `expected one of the operators ${COMPARISONS.join(' ')} && ||`,
} as const;
/** Every integer type of a device has fewer digits. Converting a million of them would stall the node. */
const INTEGER = /^-?\d{1,40}$/;

/** Returns the value of a number in JSON's notation. An integer keeps all its digits. */
export function numberOf(text: string): number | bigint {
  const rounded = Number(text);
  return Math.abs(rounded) > Number.MAX_SAFE_INTEGER && INTEGER.test(text) ? BigInt(text) : rounded;
}

/** The operands that have begun and not ended, in the one expression that is being parsed. */
let nesting = 0;

jsep.hooks.add('gobble-token', function (env) {
  if (++nesting > NESTING_MAX) this.throwError(`the expression is nested more than ${NESTING_MAX} levels deep`);
  if (/^\(\s*[),;]/.test(this.expr.slice(this.index))) this.throwError(EXPECTED.operand);
  if (['(', ')', '!'].includes(this.char)) return; // jsep ends a group by finding no operand
  const at = this.index;
  env.node = { ...operandAt(this), at, text: this.expr.slice(at, this.index) };
});

jsep.hooks.add('after-token', function ({ node }) {
  nesting--;
  if (node?.type === 'MemberExpression' || node?.type === 'CallExpression')
    this.throwError('an operator must follow a closing parenthesis');
  if (NEXT.test(this.expr.slice(this.index))) return;
  this.gobbleSpaces();
  this.throwError(EXPECTED.operator);
});

function operandAt(parser: jsep.HookScope): jsep.Expression {
  const { index: at, char } = parser;
  const rest = parser.expr.slice(at);
  const [braced, name = ''] = /^\$\{([^}]*)\}/.exec(rest) ?? [];
  if (braced !== undefined) {
    const placeholder = parsePlaceholder(name);
    if (placeholder === undefined)
      parser.throwError(
        `${braced} is not json, json.FIELD, topic, payload, bytes, property.NAME or a wildcard's number`,
      );
    parser.index += braced.length;
    return { type: 'Placeholder', placeholder };
  }
  if (char === '"' || char === "'") {
    const { value, raw } = parser.gobbleStringLiteral() as jsep.Literal;
    // jsep would drop the backslash of any other escape. Either mistake would make a comparison false for ever.
    if (!KNOWN_ESCAPES.test(raw)) throw new ExpressionError('the text has an unknown escape: write \\\\ for \\', at);
    if (raw.includes('${')) throw new ExpressionError('a placeholder must not be in quotes', at);
    return { type: 'Value', value };
  }
  if (/^-?\.?\d/.test(rest)) {
    if (char === '-') parser.index++;
    parser.gobbleNumericLiteral();
    const value = numberOf(parser.expr.slice(at, parser.index));
    return { type: 'Value', value: value as number }; // jsep's types have no bigint
  }
  const [word = ''] = /^\w*/.exec(rest) ?? [];
  if (!WORDS.has(word)) parser.throwError(EXPECTED.operand);
  parser.index += word.length;
  return { type: 'Value', value: WORDS.get(word) as boolean | null };
}

/** Throws ExpressionError. */
export function parseExpression(text: string): SyntaxNode {
  if (text.length > EXPRESSION_LENGTH_MAX)
    throw new ExpressionError(`an expression has at most ${EXPRESSION_LENGTH_MAX} characters`, EXPRESSION_LENGTH_MAX);
  if (/^\s*(?:$|[,;])/.test(text)) throw new ExpressionError(EXPECTED.operand, 0); // jsep skips separators
  nesting = 0;
  try {
    return jsep(text) as unknown as SyntaxNode; // the hooks admit no other nodes
  } catch (error) {
    if (error instanceof ExpressionError) throw error;
    const { description, index } = error as { readonly description: string; readonly index: number };
    throw new ExpressionError(description, Math.min(index, text.length));
  }
}
