// Generates docs/reference/http-api.md from the HTTP API routes and their request schemas.

const HEAD = `# HTTP API

<!-- Written from the routes of the dashboard by scripts/reference.mjs. Do not edit. -->

All paths are relative to \`/api/v1\`. See [authentication](../dashboard.md#http-api). \`GET /openapi.json\` describes the responses.

\`GET\` and \`DELETE\` take query parameters, and \`POST\` takes a JSON body. Fields marked \`?\` are optional.`;

const ROUTE =
  /method: '(\w+)',\s*path: '([^']+)',\s*role: (\w+|'\w+'),[^}]*?about: '([^']+)'[^}]*?input: ([\w.]+)/g;

/** `sources` is the text of the route files. `schemas` is the exports of packages/roles/src/api-schemas. */
export function apiReference(sources, schemas) {
  const source = sources.join('\n');
  const routes = [...source.matchAll(ROUTE)];
  const all = source.match(/about: '/g)?.length;
  if (routes.length !== all) throw new Error(`${routes.length} of ${all} routes were parsed: see ROUTE`);
  const rows = routes.map(([, method, path, role, about, input]) => {
    const fields = fieldsOf(schemas[input]).map(fieldOf);
    return [`\`${method} ${path}\``, role === 'undefined' ? '' : role.replaceAll("'", ''), about, fields.join('<br>')];
  });
  rows.sort(([one], [other]) => (pathOf(one) < pathOf(other) ? -1 : 1));
  const line = (cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  const table = [line(['route', 'role', 'description', 'fields']), '|---|---|---|---|', ...rows.map(line)];
  return `${HEAD}\n\n${table.join('\n')}\n`;
}

const pathOf = (route) => route.split(' ').reverse().join(' ');

/** Returns the fields of a schema; for a union, the fields of every variant. */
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
