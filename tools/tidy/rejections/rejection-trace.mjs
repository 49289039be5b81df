// Decides whether a promise can reject, by following its calls and values. Each method returns the chain that leads
// to a rejection, or undefined. What cannot be followed counts as rejecting, unless its comment says "never rejects".

import { relative } from 'node:path';
import ts from 'typescript-5';
import { lastName, ValueSources } from './value-sources.mjs';

export class RejectionTrace {
  #checker;
  #sources;
  /** The declarations in the current chain, each with the arguments of its call. */
  #entered = new Map();

  constructor(checker, files) {
    this.#checker = checker;
    this.#sources = new ValueSources(checker, files);
  }

  isPromise(node) {
    const type = this.#checker.getTypeAtLocation(node);
    return (type.isUnion() ? type.types : [type]).some(({ symbol }) => symbol?.name === 'Promise');
  }

  /** Traces an expression that may be a promise. */
  ofValue(node) {
    if (!node || !this.isPromise(node)) return undefined;
    const branches = branchesOf(node);
    if (branches) return firstOf(branches, (branch) => this.ofValue(branch));
    if (ts.isGetAccessor(node)) return this.#ofBody(node);
    if (ts.isCallExpression(node)) return this.#ofCall(node);
    // An executor rejects through its second parameter.
    if (ts.isNewExpression(node)) return node.arguments[0].parameters?.length < 2 ? undefined : placeOf(node);
    return this.#follow(node, (source) => this.ofValue(source));
  }

  /** Traces an async function that is passed where nobody expects a result, such as the callback of a timer. */
  ofCallback(fn) {
    const [expected] = this.#checker.getContextualType(fn)?.getNonNullableType().getCallSignatures() ?? [];
    const isAwaited = ts.isCallExpression(fn.parent) && lastName(fn.parent.expression) === 'finally';
    return expected?.getReturnType().flags & ts.TypeFlags.Void && !isAwaited ? this.#ofBody(fn) : undefined;
  }

  /** Traces the result of calling an expression. */
  #ofFunction(node, call) {
    if (!node || ts.isFunctionLike(node)) return node && this.#ofBody(node, call);
    const branches = branchesOf(node);
    if (branches) return firstOf(branches, (branch) => this.#ofFunction(branch, call));
    if (ts.isCallExpression(node) && lastName(node.expression) === 'bind')
      return this.#ofFunction(node.expression.expression);
    const results = this.#checker.getTypeAtLocation(node).getNonNullableType().getCallSignatures();
    const isSynchronous = results.every((one) => !/Promise/.test(this.#checker.typeToString(one.getReturnType())));
    const declaration = this.#sources.declarationOf(node);
    if (declaration?.body) return chain(node, this.#ofBody(declaration, call));
    if (isSynchronous && !(declaration && ts.isParameter(declaration))) return undefined;
    if (results.some((one) => one.declaration && neverRejects(one.declaration.parent))) return undefined;
    return this.#follow(node, (source) => this.#ofFunction(source, call), isSynchronous);
  }

  #ofCall(call) {
    const callee = call.expression;
    const [first, second] = call.arguments;
    const receiver = ts.isPropertyAccessExpression(callee) ? callee.expression : undefined;
    const type = receiver && this.#checker.getTypeAtLocation(receiver).getNonNullableType().symbol?.name;
    switch (`${type}.${lastName(callee)}`) {
      case 'Promise.catch':
        return this.#ofFunction(first);
      case 'Promise.then':
        return (second ? this.#ofFunction(second) : this.ofValue(receiver)) ?? this.#ofFunction(first);
      case 'Promise.finally':
        return this.ofValue(receiver) ?? this.#ofFunction(first);
      case 'PromiseConstructor.allSettled':
        return undefined;
      case 'PromiseConstructor.resolve':
        return this.ofValue(first);
      case 'PromiseConstructor.all':
      case 'PromiseConstructor.race':
        return this.#ofElements(first);
      case 'Map.get':
      case 'WeakMap.get':
        return this.#ofElements(receiver);
      default:
        return this.#ofFunction(callee, call);
    }
  }

  /** Traces the promises in a collection. */
  #ofElements(node) {
    if (ts.isSpreadElement(node) || ts.isElementAccessExpression(node)) return this.#ofElements(node.expression);
    if (ts.isArrayLiteralExpression(node))
      return firstOf(node.elements, (one) => (ts.isSpreadElement(one) ? this.#ofElements(one) : this.ofValue(one)));
    if (ts.isNewExpression(node)) return node.arguments?.[0] && this.#ofElements(node.arguments[0]);
    if (ts.isCallExpression(node)) {
      const method = lastName(node.expression);
      if (method === 'values') return this.#ofElements(node.expression.expression);
      return method === 'map' || method === 'from' ? this.#ofFunction(node.arguments.at(-1)) : placeOf(node);
    }
    const declaration = this.#sources.declarationOf(node);
    const added = declaration ? this.#sources.elementsOf(declaration) : [];
    return firstOf(added, (one) => this.ofValue(one)) ?? this.#follow(node, (source) => this.#ofElements(source));
  }

  /** Traces every value that a name can hold. */
  #follow(node, trace, isSafeWithoutSources = false) {
    const declaration = this.#sources.declarationOf(node);
    if (!declaration) return placeOf(node);
    if (declaration.body) return chain(node, this.#ofBody(declaration));
    if (neverRejects(declaration)) return undefined;
    const call = ts.isParameter(declaration) && this.#entered.get(declaration.parent);
    const sources = call
      ? [call.arguments[declaration.parent.parameters.indexOf(declaration)] ?? declaration.initializer]
      : this.#sources.of(declaration);
    if (sources.length === 0) return isSafeWithoutSources ? undefined : placeOf(node);
    return this.#once(declaration, undefined, () => chain(node, firstOf(sources, trace)));
  }

  #ofBody(fn, call) {
    const visit = (node, isCaught) => {
      if (ts.isFunctionLike(node) || (ts.isStatement(node) && neverRejects(node))) return undefined;
      if (ts.isTryStatement(node)) {
        const { tryBlock, catchClause, finallyBlock } = node;
        const handlers = [catchClause, finallyBlock].filter(Boolean);
        return visit(tryBlock, isCaught || !!catchClause) ?? firstOf(handlers, (one) => visit(one, isCaught));
      }
      // A promise that is returned without `await` bypasses the catch clause.
      const returned = ts.isReturnStatement(node) ? this.ofValue(node.expression) : undefined;
      const thrown = isCaught ? undefined : this.#ofStep(node);
      return returned ?? thrown ?? ts.forEachChild(node, (child) => visit(child, isCaught));
    };
    if (!fn.body) return undefined; // an abstract method or an overload
    return this.#once(
      fn,
      call,
      () => (ts.isBlock(fn.body) ? undefined : this.ofValue(fn.body)) ?? visit(fn.body, false),
    );
  }

  #ofStep(node) {
    if (ts.isYieldExpression(node) && node.asteriskToken) return placeOf(node);
    if (ts.isAwaitExpression(node)) return this.ofValue(node.expression);
    if (node.awaitModifier)
      return ts.isCallExpression(node.expression) ? this.#ofGenerator(node.expression) : placeOf(node);
    const isAbort = ts.isCallExpression(node) && lastName(node.expression) === 'throwIfAborted';
    return ts.isThrowStatement(node) || isAbort ? placeOf(node) : undefined;
  }

  #ofGenerator(call) {
    const declaration = this.#sources.declarationOf(call.expression);
    return declaration?.body ? chain(call.expression, this.#ofBody(declaration, call)) : placeOf(call);
  }

  /** A recursion adds no rejection of its own. */
  #once(declaration, call, trace) {
    if (this.#entered.has(declaration)) return undefined;
    this.#entered.set(declaration, call);
    const found = trace();
    this.#entered.delete(declaration);
    return found;
  }
}

/** Returns whether the comment before a statement or a declaration says that its promise never rejects. */
export function neverRejects(node) {
  const commented = ts.isVariableDeclaration(node) ? node.parent.parent : node;
  const comment = commented.getSourceFile().text.slice(commented.pos, commented.getStart());
  return /never[\s/*]+(throws or )?rejects?\b/i.test(comment);
}

export function placeOf(node) {
  const file = node.getSourceFile();
  return `${relative('.', file.fileName)}:${file.getLineAndCharacterOfPosition(node.getStart()).line + 1}`;
}

function branchesOf(node) {
  if (ts.isConditionalExpression(node)) return [node.whenTrue, node.whenFalse];
  if (ts.isBinaryExpression(node)) return [node.left, node.right];
  const isWrapper = ts.isParenthesizedExpression(node) || ts.isAsExpression(node) || ts.isNonNullExpression(node);
  return isWrapper ? [node.expression] : undefined;
}

function chain(node, rest) {
  return rest && `${lastName(node) ?? node.name.text} > ${rest}`;
}

function firstOf(nodes, trace) {
  for (const node of nodes) {
    const found = trace(node);
    if (found) return found;
  }
  return undefined;
}
