// The API reference. TypeDoc reads the declarations and their doc comments, and this file lays them out with one page
// for each entry point and one table row for each member. The usual Markdown theme needs five times as many lines.
import { posix } from 'node:path';
import { Application, makeRecursiveVisitor, ReflectionKind, UnknownType } from 'typedoc';
import { commonFirst, isCommon } from './common-first.mjs';
import { exportsOf } from './entry-points.mjs';

const OPTIONS = {
  name: 'robustmq',
  readme: 'none',
  logLevel: 'Error',
  sort: ['source-order'],
  excludeInternal: true,
  excludeExternals: true,
  excludeProtected: false,
  disableSources: true,
};
const GROUPS = [
  ['Functions', ReflectionKind.Function],
  ['Classes', ReflectionKind.Class],
  ['Types', ReflectionKind.Interface | ReflectionKind.TypeAlias],
  ['Constants', ReflectionKind.Variable],
];
/** A constant with a longer type, such as a catalogue of errors, is shown by its keys. */
const CONSTANT_TYPE_MAX = 1500;

/** Returns the sections of each entry point's page, by the entry point's name. */
export async function referencePages(program, entryPoints) {
  const app = await Application.bootstrap(OPTIONS, []);
  const project = app.converter.convert(
    entryPoints.map(({ name, file }) => ({ displayName: name, program, sourceFile: program.getSourceFile(file) })),
  );
  // TypeDoc would print a method of an inline object type as `any`.
  for (const method of project.getReflectionsByKind(ReflectionKind.Method))
    if (method.parent.kindOf(ReflectionKind.TypeLiteral) && method.signatures)
      method.type = new UnknownType(signature('', method.signatures[0], ' =>'));
  const pages = entryPoints.map(({ name, file }) => {
    const current = exportsOf(program, file).filter(({ tag }) => tag === undefined);
    const { children = [] } = project.getChildByName([name]);
    return { name, items: current.flatMap((one) => children.filter((child) => child.name === one.name)) };
  });
  // Each declaration is described once, under its first current name. Other exports of it link there.
  const homes = new Map();
  for (const item of pages.flatMap(({ items }) => items))
    if (!homes.has(targetOf(item))) homes.set(targetOf(item), item);
  const unions = literalUnions(program, entryPoints);
  return new Map(pages.map((page) => [page.name, renderPage(page, homes).map((text) => withUnionNames(text, unions))]));
}

/** Returns the sorted values of each exported union of literals, such as the error codes, by the type's name. */
function literalUnions(program, entryPoints) {
  const exported = entryPoints.flatMap(({ file }) => exportsOf(program, file)).filter(({ tag }) => tag === undefined);
  return new Map(
    exported.flatMap(({ name, symbol }) => {
      const { types } = program.getTypeChecker().getDeclaredTypeOfSymbol(symbol);
      return types?.every((type) => type.isLiteral())
        ? [
            [
              name,
              types
                .map(({ value }) => JSON.stringify(value))
                .sort()
                .join(' | '),
            ],
          ]
        : [];
    }),
  );
}

/** TypeDoc shows `keyof typeof TABLE` where such a type is declared, and its values where it is used. This swaps them. */
function withUnionNames(text, unions) {
  const [, declared] = /^`type (\w+) = /.exec(text) ?? [];
  if (unions.has(declared)) return text.includes('typeof') ? code(`type ${declared} = ${unions.get(declared)}`) : text;
  return text.replace(/"\w+"(?: \\?\| "\w+"){4,}/g, (union) => {
    const values = union.match(/"\w+"/g).sort().join(' | ');
    return [...unions.keys()].find((name) => unions.get(name) === values) ?? union;
  });
}

const targetOf = (item) => item.tryGetTargetReflectionDeep?.() ?? item;

function renderPage({ name: page, items }, homes) {
  const link = ({ name, parent }, text = name) => {
    const file = parent.name === page ? '' : posix.relative(posix.dirname(page), `${parent.name}.md`);
    return `[${text}](${file}#${name.toLowerCase()})`;
  };
  const groups = [
    [
      'Start with',
      commonFirst(
        page,
        items.filter((item) => isCommon(page, item)),
      ),
    ],
    ...GROUPS.map(([title, kind]) => [
      title,
      items.filter((item) => !isCommon(page, item) && targetOf(item).kindOf(kind)),
    ]),
  ];
  const index = [];
  const sections = [];
  for (const [title, group] of groups) {
    if (group.length > 0)
      index.push(`**${title}:** ${group.map((item) => link(homes.get(targetOf(item)), item.name)).join(', ')}`);
    for (const item of group.filter((one) => homes.get(targetOf(one)) === one)) {
      const related = [...referencesOf(targetOf(item))]
        .flatMap((one) => homes.get(one) ?? [])
        .filter((one) => one !== item);
      sections.push(`## ${item.name}`, ...describe(targetOf(item), item.name));
      if (related.length > 0) sections.push(`See ${related.map((one) => link(one)).join(', ')}.`);
    }
  }
  return [...index, ...sections].filter(Boolean);
}

function describe(item, name) {
  if (item.kindOf(ReflectionKind.Function)) {
    const overloads = signaturesOf(item);
    return [...overloads.map((one) => code(signature(name, one))), ...new Set([item, ...overloads].map(textOf))];
  }
  if (item.kindOf(ReflectionKind.Variable)) {
    const type = String(item.type);
    const keys = item.type.declaration?.children?.map((child) => child.name);
    return [
      code(`${name}: ${keys && type.length > CONSTANT_TYPE_MAX ? `{ ${keys.join(', ')} }` : type}`),
      textOf(item),
    ];
  }
  if (item.type !== undefined) {
    const fields = (item.type.types ?? [item.type]).flatMap(({ declaration }) =>
      declaration ? membersOf(declaration) : [],
    );
    const rows = fields.filter(textOf).flatMap((field) => rowsOf(field));
    return [code(`type ${name}${typeParameters(item)} = ${item.type}`), textOf(item), table(rows)];
  }
  const bases = item.kindOf(ReflectionKind.Class) ? item.extendedTypes : undefined;
  const calls = signaturesOf(item).map((one) => [signature('', one), textOf(one)]);
  return [
    textOf(item),
    bases && `Extends ${code(bases.join(', '))}.`,
    table([...calls, ...commonFirst(name, membersOf(item)).flatMap((member) => rowsOf(member))]),
  ];
}

const signaturesOf = (item) => (item.signatures ?? []).filter((one) => !one.isDeprecated());

/** A class omits what its documented base class describes. An interface, such as a set of options, lists everything. */
function membersOf(item) {
  const hasBase = item.kindOf(ReflectionKind.Class) && item.extendedTypes?.some(({ reflection }) => reflection);
  const isOfBase = (member) => member.inheritedFrom || (member.overwrites && member.flags.isProtected);
  return (item.children ?? []).filter(
    (member) => !member.isDeprecated() && !member.getSignature?.isDeprecated() && !(hasBase && isOfBase(member)),
  );
}

/** Returns `[declaration, description]` for each overload of a member, and for its documented fields. */
function rowsOf(member, path = '') {
  const { isStatic, isProtected, isAbstract, isOptional } = member.flags;
  const modifiers = `${isStatic ? 'static ' : ''}${isProtected ? 'protected ' : ''}${isAbstract ? 'abstract ' : ''}`;
  const name = `${modifiers}${path}${member.name.replace(/^\[(?=async|dispose|iterator)/, '[Symbol.')}${isOptional ? '?' : ''}`;
  if (member.signatures)
    return signaturesOf(member).map((one) => [signature(name, one), textOf(one) || textOf(member)]);
  const value = member.getSignature ?? member;
  if (value.type === undefined) return [];
  const inner = value.type.declaration;
  const fields = inner ? membersOf(inner).filter(textOf) : [];
  return [
    [`${name}: ${value.type}`, textOf(value) || textOf(member) || textOf(inner?.signatures?.[0])],
    ...fields.flatMap((field) => rowsOf(field, `${path}${member.name}.`)),
  ];
}

function signature(name, call, arrow = ':') {
  const parameters = (call.parameters ?? []).map(({ name: own, flags, type, defaultValue }) => {
    const isLiteral = /^['\d]/.test(defaultValue ?? '');
    const mark = flags.isOptional || (defaultValue !== undefined && !isLiteral) ? '?' : '';
    return `${flags.isRest ? '...' : ''}${own.replace('__namedParameters', 'options')}${mark}: ${type}${isLiteral ? ` = ${defaultValue}` : ''}`;
  });
  return `${name}${typeParameters(call)}(${parameters.join(', ')})${arrow} ${call.type}`;
}

const typeParameters = (item) =>
  item.typeParameters?.length ? `<${item.typeParameters.map(({ name }) => name).join(', ')}>` : '';

/** Returns the declarations that the types of an item and of its members name. */
function referencesOf(item, found = new Set()) {
  const visitor = makeRecursiveVisitor({
    reference: ({ reflection }) => found.add(reflection && targetOf(reflection)),
    reflection: ({ declaration }) => referencesOf(declaration, found),
  });
  for (const type of [item.type, ...(item.extendedTypes ?? [])]) type?.visit(visitor);
  for (const part of [...membersOf(item), ...signaturesOf(item), ...(item.parameters ?? []), item.getSignature])
    if (part !== undefined) referencesOf(part, found);
  return found;
}

/** Returns a doc comment as Markdown. Outside of code, `<name>` would be taken for HTML. */
function textOf(item) {
  const { summary = [], blockTags = [] } = item?.comment ?? {};
  const join = (parts) =>
    parts.map(({ kind, text }) => (kind === 'text' ? text.replaceAll('<', '&lt;') : text)).join('');
  return [join(summary), ...blockTags.map(({ tag, content }) => `*${tag.slice(1)}:* ${join(content)}`)]
    .join('\n\n')
    .trim();
}

const code = (text) => {
  const short = text.replaceAll('<ArrayBufferLike>', '');
  return short.includes('`') ? `\`\` ${short} \`\`` : `\`${short}\``;
};

function table(rows) {
  const cell = (text) => text.replace(/\s+/g, ' ').replaceAll('|', '\\|');
  const lines = rows.map(([declaration, text]) => `| ${cell(code(declaration))} | ${cell(text)} |`);
  return rows.length === 0 ? '' : ['| Member | Description |', '|---|---|', ...new Set(lines)].join('\n');
}
