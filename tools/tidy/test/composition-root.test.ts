// Checks the comment above each component of the broker: it lists exactly the public methods of the class,
// with the right number of arguments, and exactly the calls of shutdown-order.ts.

import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from '@jest/globals';
import type { ClassDeclaration, ClassMember } from '@swc/core';
import { SourceFile } from '../src/source-file.js';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const DIRECTORY = 'packages/mqtt-broker/src/composition-root';

/** Creates a component: `new Class(` or `Class.open(`, perhaps after `.then(`, `??` or `?`. */
const CREATION = /(?:.*\.then\(.*\s+|.* \?\? |\w+\s+\? )?(?:new (\w+)|(\w+)\.open\()/;

/**
 * A comment, a variable and its class. The result of a function needs a type annotation. A variable `openingRetained`
 * is the promise of `retained`.
 */
const COMPONENT = new RegExp(
  String.raw`((?:^ {2}//.*\n)*)^ {2}const (?:opening)?(\w+)(?:: (?:Promise<)?(\w+)>?)? =\s+` +
    String.raw`(?:${CREATION.source}|(?:await )?[\w.]+\()`,
  'gm',
);

/** Returns the name of a public method, and its smallest and largest number of arguments. */
function signatureOf(member: ClassMember) {
  if (!('key' in member) || member.type === 'Constructor' || member.key.type !== 'Identifier') return [];
  const patterns =
    member.type === 'ClassMethod' && member.kind === 'method' && !member.isStatic
      ? member.function.params.map(({ pat }) => pat)
      : member.type === 'ClassProperty' && member.value?.type === 'ArrowFunctionExpression' && member.value.params;
  if (!patterns) return [];
  const required = patterns.filter((one) => one.type !== 'AssignmentPattern' && !('optional' in one && one.optional));
  return [{ name: member.key.value, min: required.length, max: patterns.length }];
}

function methodsOf(className: string, importer: SourceFile) {
  const from = new RegExp(`import \\{[^}]*\\b${className}\\b[^}]*\\} from '(.+)\\.js'`).exec(importer.text)?.[1];
  if (from === undefined) return undefined; // a class of another package
  const { nodes } = SourceFile.read(root, join(dirname(importer.path), `${from}.ts`));
  const classes = nodes.filter(({ type }) => type === 'ClassDeclaration') as unknown as ClassDeclaration[];
  return classes.find(({ identifier }) => identifier.value === className)?.body.flatMap(signatureOf);
}

/** Finds `method(arguments)`, but not `field.method(arguments)`. */
const callsIn = (text: string) =>
  [...text.matchAll(/(?<![.\w])(\w+)\((.*?)\)/g)].map(([, name = '', list]) => ({
    name,
    count: list ? list.split(',').length : 0,
  }));

const unique = (names: readonly string[]) => [...new Set(names)].sort();

/** The code of shutdown-order.ts. In closeEngine(), `engine` is not the Engine but the object with its components. */
const shutdownCode = SourceFile.read(root, `${DIRECTORY}/shutdown-order.ts`)
  .text.replaceAll(/\/\/.*|\/\*[\s\S]*?\*\//g, '')
  .replaceAll(/(?<!\.)\bengine\./g, '');

const components = ['start-broker', 'create-engine', 'load-stored-state'].flatMap((name) => {
  const file = SourceFile.read(root, `${DIRECTORY}/${name}.ts`);
  return [...file.text.matchAll(COMPONENT)]
    .map(([, comment = '', variable = '', annotated = '', created, opened]) => ({
      variable: variable.replace(/^./, (first) => first.toLowerCase()),
      className: created ?? opened ?? annotated,
      comment: comment.replaceAll(/\s*\/\/ +/g, ' '),
      file,
    }))
    .filter(({ className }) => className !== '' && className !== 'AbortController');
});

it('the components are found', () => {
  expect(components.map(({ variable }) => variable)).toEqual(
    expect.arrayContaining(['traces', 'cluster', 'access', 'bans', 'engine', 'retained', 'groups', 'queries']),
  );
});

it.each(components)('the comment of $variable lists its calls', ({ variable, className, comment, file }) => {
  const [head = '', ...callers] = comment.split(' - ');
  const shutdown = callsIn(/Shutdown: (.+)/.exec(head)?.[1] ?? 'missing()');
  const closing = [...shutdownCode.matchAll(new RegExp(String.raw`\b${variable}(?: \?\? \S+\))?\??\.(\w+)\(`, 'g'))];
  expect(unique(shutdown.map(({ name }) => name))).toEqual(unique(closing.map(([, name = '']) => name)));

  const methods = methodsOf(className, file);
  if (methods === undefined) return;
  const calls = [...shutdown, ...callers.flatMap((line) => callsIn(line.slice(line.indexOf(': '))))];
  expect(unique(calls.map(({ name }) => name))).toEqual(unique(methods.map(({ name }) => name)));
  const fits = ({ name, count }: (typeof calls)[number]) =>
    methods.some((method) => method.name === name && method.min <= count && count <= method.max);
  expect(calls.filter((call) => !fits(call))).toEqual([]);
});
