// Finds the expressions whose values a variable, parameter or member can hold, in the whole program.

import ts from 'typescript-5';

const ASSIGNMENTS = new Set([
  ts.SyntaxKind.EqualsToken,
  ts.SyntaxKind.QuestionQuestionEqualsToken,
  ts.SyntaxKind.BarBarEqualsToken,
]);

export class ValueSources {
  #checker;
  /** The assignments, calls and members of the program, by the name that they assign, call or define. */
  #byName = new Map();

  constructor(checker, files) {
    this.#checker = checker;
    const visit = (node) => {
      const name = nameOf(node);
      if (name !== undefined && !this.#byName.has(name)) this.#byName.set(name, []);
      this.#byName.get(name)?.push(node);
      ts.forEachChild(node, visit);
    };
    files.forEach(visit);
  }

  /** Returns the declaration that a name refers to. A destructured name stands for its property. */
  declarationOf(node) {
    const checker = this.#checker;
    let symbol = ts.isShorthandPropertyAssignment(node)
      ? checker.getShorthandAssignmentValueSymbol(node)
      : checker.getSymbolAtLocation(ts.isPropertyAccessExpression(node) ? node.name : node);
    if (symbol && symbol.flags & ts.SymbolFlags.Alias) symbol = checker.getAliasedSymbol(symbol);
    const declaration = symbol?.declarations?.find(({ body }) => body) ?? symbol?.declarations?.[0];
    if (!declaration || !ts.isBindingElement(declaration)) return declaration;
    const name = (declaration.propertyName ?? declaration.name).getText();
    return checker.getTypeAtLocation(declaration.parent).getProperty(name)?.declarations?.[0];
  }

  /** Returns the initializer, the assigned values, the arguments, and the members that implement it. */
  of(declaration) {
    if (ts.isShorthandPropertyAssignment(declaration)) return [declaration];
    const sources = [declaration.initializer, ...(ts.isParameter(declaration) ? this.#argumentsFor(declaration) : [])];
    for (const node of this.#byName.get(declaration.name?.getText()) ?? []) {
      if (ts.isBinaryExpression(node) && this.declarationOf(node.left) === declaration) sources.push(node.right);
      else if (node !== declaration && this.#implements(node, declaration)) sources.push(node.initializer ?? node);
    }
    return sources.filter(Boolean);
  }

  /** Returns the values that are added to an array, a set or a map. */
  elementsOf(declaration) {
    return ['push', 'add', 'set']
      .flatMap((method) => this.#byName.get(`${declaration.name?.getText()}.${method}`) ?? [])
      .filter((call) => this.declarationOf(call.expression.expression) === declaration)
      .map((call) => call.arguments.at(-1));
  }

  #argumentsFor(parameter) {
    const { parent } = parameter;
    const name = (ts.isConstructorDeclaration(parent) ? parent.parent : parent).name?.getText();
    return (this.#byName.get(name) ?? [])
      .filter((node) => ts.isCallOrNewExpression(node))
      .filter((call) => this.#checker.getResolvedSignature(call)?.declaration === parent)
      .map((call) => call.arguments?.[parent.parameters.indexOf(parameter)]);
  }

  #implements(member, declaration) {
    if (!ts.isClassElement(member) && !ts.isObjectLiteralElement(member)) return false;
    const { parent } = member;
    const types = ts.isObjectLiteralExpression(parent)
      ? [this.#checker.getContextualType(parent)?.getNonNullableType()]
      : (parent.heritageClauses ?? []).flatMap(({ types }) => types.map((one) => this.#checker.getTypeAtLocation(one)));
    return types
      .flatMap((type) => (type?.isUnion() ? type.types : [type]))
      .some((type) => type?.getProperty(declaration.name.getText())?.declarations?.includes(declaration));
  }
}

function nameOf(node) {
  if (ts.isBinaryExpression(node)) return ASSIGNMENTS.has(node.operatorToken.kind) ? lastName(node.left) : undefined;
  if (ts.isClassElement(node) || ts.isObjectLiteralElement(node)) return node.name?.getText();
  if (!ts.isCallOrNewExpression(node)) return undefined;
  const name = lastName(node.expression);
  const isAdding = ['push', 'add', 'set'].includes(name) && ts.isPropertyAccessExpression(node.expression);
  return isAdding ? `${lastName(node.expression.expression)}.${name}` : name;
}

export function lastName(node) {
  return ts.isPropertyAccessExpression(node) ? node.name.text : node.text;
}
