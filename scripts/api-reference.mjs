// The text of docs/reference/http-api.md, from the routes of the dashboard and the schemas that check what they are asked.

const HEAD = `# HTTP API

<!-- Written from the routes of the dashboard by scripts/reference.mjs. Do not edit. -->

All paths are below \`/api/v1\`. [How a program logs in](../dashboard.md#http-api). \`GET /openapi.json\` has every field of the answers.

\`GET\` and \`DELETE\` take their fields as a query, and \`POST\` takes them as JSON. A field with \`?\` may be left out.`;

const ROUTE =
  /method: '(\w+)',\s*path: '([^']+)',\s*role: (\w+|'\w+'),[^}]*?about: '([^']+)'[^}]*\},?\s*\.\.\.\{ input: ([\w.]+)/g;

/** `sources`: of the files with routes. `schemas`: what packages/roles/src/api-schemas exports. */
export function apiReference(sources, schemas) {
  const source = sources.join('\n');
  const routes = [...source.matchAll(ROUTE)];
  const all = source.match(/about: '/g)?.length;
  if (routes.length !== all) throw new Error(`${routes.length} of ${all} routes were read: see ROUTE`);
  const rows = routes.map(([, method, path, role, about, input]) => {
    const fields = fieldsOf(schemas[input]).map(fieldOf);
    return [`\`${method} ${path}\``, role === 'undefined' ? '' : role.replaceAll("'", ''), about, fields.join('<br>')];
  });
  rows.sort(([one], [other]) => (pathOf(one) < pathOf(other) ? -1 : 1));
  const line = (cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  const table = [line(['route', 'role', 'what it does', 'fields']), '|---|---|---|---|', ...rows.map(line)];
  return `${HEAD}\n\n${table.join('\n')}\n`;
}

const pathOf = (route) => route.split(' ').reverse().join(' ');

/** Of a schema with several forms, the fields of each. */
function fieldsOf(schema) {
  return schema?.options?.flatMap(fieldsOf) ?? Object.entries(schema?.shape ?? {});
}

function fieldOf([name, schema]) {
  const isOptional = schema.safeParse(undefined).success;
  const says = schema.description ?? choicesOf(schema)?.join(', ');
  return `\`${name}${isOptional ? '?' : ''}\`${says === undefined ? '' : `: ${says}`}`;
}

function choicesOf(schema) {
  const { innerType, entries } = schema.def;
  if (innerType) return choicesOf(innerType);
  return entries && Object.values(entries).map((choice) => `\`${choice}\``);
}
