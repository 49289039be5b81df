// Generates docs/reference/http-api.md from the OpenAPI document.

const HEAD = `# HTTP API

<!-- Written from the OpenAPI document by scripts/reference.mjs. Do not edit. -->

All paths are relative to \`/api/v1\`. See [authentication](../dashboard.md#http-api). \`GET /openapi.json\` describes the responses.

\`GET\` and \`DELETE\` take query parameters, and \`POST\` takes a JSON body. Fields marked \`?\` are optional.`;

export function apiReference({ paths, components }) {
  const resolve = (schema) =>
    schema.$ref === undefined ? schema : { ...components.schemas[schema.$ref.split('/').at(-1)], ...schema };
  const rows = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, { summary, security, parameters, requestBody }]) => {
      const fields = requestBody ? fieldsOf(requestBody.content['application/json'].schema, resolve) : parameters;
      const described = fields.map((field) => describeField(field, resolve(field.schema)));
      return [`\`${method.toUpperCase()} ${path}\``, security[0]?.password[0] ?? '', summary, described.join('<br>')];
    }),
  );
  rows.sort(([one], [other]) => (pathOf(one) < pathOf(other) ? -1 : 1));
  const line = (cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  const table = [line(['route', 'role', 'description', 'fields']), '|---|---|---|---|', ...rows.map(line)];
  return `${HEAD}\n\n${table.join('\n')}\n`;
}

const pathOf = (route) => route.split(' ').reverse().join(' ');

/** Returns the fields of a request body in the form of parameters; for a union, the fields of every variant. */
function fieldsOf(body, resolve) {
  const { anyOf, oneOf, properties = {}, required = [] } = resolve(body);
  return (
    (anyOf ?? oneOf)?.flatMap((variant) => fieldsOf(variant, resolve)) ??
    Object.entries(properties).map(([name, schema]) => ({ name, required: required.includes(name), schema }))
  );
}

function describeField({ name, required }, schema) {
  const text = schema.description ?? schema.enum?.map((choice) => `\`${choice}\``).join(', ');
  return `\`${name}${required ? '' : '?'}\`${text === undefined ? '' : `: ${text}`}`;
}
