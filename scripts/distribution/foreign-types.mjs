// Copies the third-party type declarations that our declarations import. Users of the release package do not have these
// packages installed, so their code would fail to compile or get `any` for these types.
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, extname, join, relative, sep } from 'node:path';

/** Not copied, because users of the Jest suite have Jest installed. */
const WITH_THE_USER = ['@jest/globals'];

/** Matches module specifiers: `from '…'`, `import '…'`, `import('…')`, `require('…')`. */
const NAMED = /(\bfrom\s*|\bimport\s*\(?\s*|\brequire\(\s*)(["'])([^"'\n]+)\2/g;

export class ForeignTypes {
  #folder;
  /** Files that have been copied or are being copied. */
  #copied = new Set();

  /** `folder` is the output directory, with one subdirectory per package. */
  constructor(folder) {
    this.#folder = folder;
  }

  /**
   * Rewrites the package imports of a declaration file to relative paths. `source` is the file's original path, and
   * `target` is its destination.
   */
  placed(text, { source, target }) {
    return text.replace(NAMED, (whole, before, quote, name) => {
      if (name.startsWith('.') || isBuiltin(name) || WITH_THE_USER.includes(name)) return whole;
      const found = typesOf(name, source);
      if (found === undefined) return whole; // an example in a comment
      return `${before}${quote}${asImport(relative(dirname(target), this.#copy(found)))}${quote}`;
    });
  }

  /** Copies a file and returns its destination. */
  #copy({ home, name, file }) {
    const place = join(this.#folder, name);
    const target = join(place, relative(home, file));
    if (this.#copied.has(target)) return target;
    this.#copied.add(target);
    mkdirSync(dirname(target), { recursive: true });
    for (const terms of readdirSync(home).filter((one) => /^licen[cs]e/i.test(one)))
      copyFileSync(join(home, terms), join(place, terms));
    const text = readFileSync(file, 'utf8').replace(/^\/\/# sourceMappingURL=.*$/m, '');
    for (const [, , , other] of text.matchAll(NAMED)) {
      const beside = other.startsWith('.') ? typesAt(join(dirname(file), other)) : undefined;
      if (beside !== undefined) this.#copy({ home, name, file: beside });
    }
    for (const [, other] of text.matchAll(/\/\/\/ *<reference path="([^"]+)"/g))
      this.#copy({ home, name, file: join(dirname(file), other) });
    writeFileSync(target, this.placed(text, { source: file, target }));
    return target;
  }
}

/** Resolves `import … from name` in `source` to a declaration file. Returns undefined if the package does not exist. */
function typesOf(name, source) {
  const [scope, second, ...others] = name.split('/');
  const [own, rest] = scope.startsWith('@') ? [`${scope}/${second}`, others] : [scope, [second, ...others]];
  const path = ['.', ...rest.filter(Boolean)].join('/');
  for (const one of [own, `@types/${own.replace(/^@(.+)\/(.+)$/, '$1__$2')}`]) {
    const home = homeOf(one, source);
    const file = home && fileOf(home, path, isModule(source) ? 'import' : 'require');
    if (file !== undefined) return { home, name: one, file };
  }
  return undefined;
}

function homeOf(name, source) {
  for (let folder = dirname(realpathSync(source)); folder !== dirname(folder); folder = dirname(folder)) {
    const home = join(folder, 'node_modules', name);
    if (existsSync(join(home, 'package.json'))) return realpathSync(home);
  }
  return undefined;
}

function fileOf(home, path, condition) {
  const { exports, types, typings, main = 'index.js' } = manifestOf(home);
  const named = typeof exports === 'object' && '.' in exports ? exports[path] : path === '.' ? exports : undefined;
  const chosen = chooseBy(named, ['types', condition, 'node', 'default']);
  const usual = path === '.' ? (types ?? typings ?? main) : path;
  return typesAt(join(home, chosen ?? usual));
}

/** Selects the first matching export condition, in the package's order. */
function chooseBy(target, conditions) {
  if (typeof target !== 'object' || target === null) return target ?? undefined;
  for (const [condition, below] of Object.entries(target)) {
    const found = conditions.includes(condition) ? chooseBy(below, conditions) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns the declaration file that TypeScript resolves an import path to. */
function typesAt(path) {
  const stem = path.replace(/\.([cm]?)js$/, '');
  const letter = /\.([cm])js$/.exec(path)?.[1] ?? '';
  const places = [path, `${stem}.d.${letter}ts`, `${path}.d.ts`, join(path, 'index.d.ts')];
  return places.find((place) => /\.d\.[cm]?ts$/.test(place) && existsSync(place));
}

function isModule(file) {
  if (/\.d?\.?mts$/.test(file)) return true;
  if (/\.d?\.?cts$/.test(file)) return false;
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder))
    if (existsSync(join(folder, 'package.json'))) return manifestOf(folder).type === 'module';
  return false;
}

const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));

function asImport(path) {
  const named = path.replaceAll(sep, '/').replace(/\.d\.([cm]?)ts$/, '.$1js');
  if (extname(named) === '') throw new Error(`${path} has no type declarations`);
  return named.startsWith('.') ? named : `./${named}`;
}
