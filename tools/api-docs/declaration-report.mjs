// The declaration report of a library: its exports as TypeScript declares them, without comments.
import ts from 'typescript';
import { exportsOf, resolveAlias, tagOf, tagOfSymbol } from './entry-points.mjs';

const printer = ts.createPrinter({ newLine: ts.NewLineKind.LineFeed });
/** A string literal type of seven or more words, which is the description of an option or an error. */
const SENTENCE = /(?<=: )"(?:(?:[^"\\ ]|\\.)+ ){6}(?:[^"\\]|\\.)*"/g;

/**
 * Returns the report's sections, and a message for each type in `folder` that a signature uses but no entry point
 * exports. Declarations and members that are tagged as deprecated or internal may use any type.
 */
export function declarationReport(program, { folder, entryPoints }) {
  const declarations = new Declarations(program);
  const modules = entryPoints.map(({ name, file }) => ({ name, exports: exportsOf(program, file) }));
  const exported = modules.flatMap(({ exports }) => exports);
  const current = new Set(exported.filter(({ tag }) => tag !== 'deprecated').map(({ symbol }) => symbol));
  const isOwn = (symbol) => symbol.declarations?.[0].getSourceFile().fileName.startsWith(folder);

  const problems = [];
  const used = new Set(exported.filter(({ symbol, tag }) => !tag && isOwn(symbol)).map(({ symbol }) => symbol));
  for (const user of used) // also visits what is added here
    for (const { symbol, isType } of declarations.referencesOf(user)) {
      if (used.has(symbol) || !isOwn(symbol)) continue;
      used.add(symbol);
      if (isType && !current.has(symbol) && !tagOfSymbol(symbol))
        problems.push(
          `${symbol.declarations[0].getSourceFile().fileName}: ${symbol.name} is not exported, but ${user.name} uses it`,
        );
    }

  const printed = new Set();
  const print = ({ name, symbol, tag }) => {
    const line = `export { ${name === symbol.name ? name : `${symbol.name} as ${name}`} };${tag ? ` // ${tag}` : ''}`;
    if (printed.has(symbol) || !isOwn(symbol)) return [line];
    printed.add(symbol);
    return name === symbol.name && tag === tagOfSymbol(symbol)
      ? [declarations.print(symbol)]
      : [declarations.print(symbol), line];
  };
  const sections = modules.map(({ name, exports }) => ({ title: name, code: exports.flatMap(print) }));
  const others = [...used].filter((symbol) => !printed.has(symbol)).map((symbol) => declarations.print(symbol));
  if (others.length > 0) sections.push({ title: 'Used by these declarations', code: others.sort() });
  return { sections, problems };
}

/** Looks symbols up in the declaration files that the compiler emits, where inferred types are spelled out. */
class Declarations {
  #program;
  #emitted = new Map();

  constructor(program) {
    this.#program = program;
  }

  print(symbol) {
    return this.#statementsOf(symbol)
      .map((statement) => printer.printNode(ts.EmitHint.Unspecified, statement, statement.getSourceFile()))
      .join('\n')
      .replace(
        /\/\*\*.*?\*\/\s*/gs,
        (comment) => comment.match(/@(deprecated|internal)\b/)?.[0].replace(/.+/, '/** $& */ ') ?? '',
      )
      .replace(/\b(export )?declare |\bexport |^ *#private;\n|import\("[^"]+"\)\./gm, '')
      .replace(SENTENCE, 'string')
      .replaceAll('    ', '  ');
  }

  /** Returns the top-level types, and the values behind `typeof`, in the untagged parts of a declaration. */
  referencesOf(symbol) {
    const checker = this.#program.getTypeChecker();
    const source = symbol.declarations[0].getSourceFile();
    const found = [];
    const visit = (node, typeParameters) => {
      if (tagOf(node) || node.token === ts.SyntaxKind.ImplementsKeyword) return;
      const local = [...typeParameters, ...(node.typeParameters ?? []).map(({ name }) => name.text)];
      const entity = ts.isExpressionWithTypeArguments(node) ? node.expression : (node.typeName ?? node.exprName);
      const name = entity?.getText().split('.')[0];
      const target = ts.isImportTypeNode(node)
        ? this.#imported(node, source)
        : name && !local.includes(name) && checker.resolveName(name, source, ts.SymbolFlags.All, true);
      if (target) {
        const resolved = resolveAlias(checker, checker.getExportSymbolOfSymbol(target));
        found.push({ symbol: resolved, isType: !node.exprName && (resolved.flags & ts.SymbolFlags.Type) !== 0 });
      }
      ts.forEachChild(node, (child) => visit(child, local));
    };
    for (const statement of this.#statementsOf(symbol)) visit(statement, []);
    return found;
  }

  /** Resolves `import('./file.js').Name`. */
  #imported({ argument, qualifier }, source) {
    const options = this.#program.getCompilerOptions();
    const file = ts.resolveModuleName(argument.literal.text, source.fileName, options, ts.sys).resolvedModule
      ?.resolvedFileName;
    if (file === undefined || !this.#program.getSourceFile(file)) return undefined;
    return exportsOf(this.#program, file).find(({ name }) => name === qualifier?.text)?.symbol;
  }

  #statementsOf({ name, declarations }) {
    const source = declarations[0].getSourceFile();
    const keep = (path, text) =>
      this.#emitted.set(source, ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
    if (!this.#emitted.has(source)) this.#program.emit(source, keep, undefined, true);
    const namesOf = (statement) =>
      (statement.declarationList?.declarations ?? [statement]).map((one) => one.name?.text);
    return this.#emitted.get(source).statements.filter((statement) => namesOf(statement).includes(name));
  }
}
