// The public entry points of the libraries, and their exports.
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import ts from 'typescript';

/** Returns the entry points in the package's `exports`, with names such as `mqtt-broker/access`. */
export function entryPointsOf(root, library) {
  const folder = join(root, 'packages', library);
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return Object.entries(exports).flatMap(([path, { '@robustmq/source': source }]) =>
    source === undefined ? [] : [{ library, name: posix.join(library, path), file: join(folder, source) }],
  );
}

/** Returns the exports of a file, sorted by name. `symbol` is the declared symbol behind any re-exports. */
export function exportsOf(program, file) {
  const checker = program.getTypeChecker();
  return checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)))
    .map((exported) => {
      const symbol = resolveAlias(checker, exported);
      return { name: exported.name, symbol, tag: tagOfSymbol(exported) ?? tagOfSymbol(symbol) };
    })
    .sort((one, other) => (one.name < other.name ? -1 : 1));
}

export const resolveAlias = (checker, symbol) =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

/** Returns `deprecated` or `internal` if the node's doc comment has that tag. */
export const tagOf = (node) =>
  ts
    .getJSDocTags(node)
    .map(({ tagName }) => tagName.text)
    .find((name) => name === 'deprecated' || name === 'internal');

/** A function has a tag only if all of its overloads do. */
export function tagOfSymbol({ declarations = [] }) {
  const tags = declarations.map(
    (node) => tagOf(node) ?? (ts.isExportSpecifier(node) ? tagOf(node.parent.parent) : undefined),
  );
  return tags.includes(undefined) ? undefined : tags[0];
}
