// Builds the HTTP request for an operation. It imports nothing, so that the dashboard can bundle it.

export const API_V2 = '/api/v2';

/** Stands in the path for an id that is in the query: `/clients/-?clientId=..`. */
export const ID_IN_QUERY = '-';

export type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';

export const hasBody = (method: Method): boolean => method !== 'GET' && method !== 'DELETE';

/** URL parsers normalize `.` and `..`, and some proxies decode `%2F`. */
const isUnsafeInPath = (id: string): boolean => /^\.{0,2}$|[/\\]/.test(id);

/** `url` starts with /api/v2. Undefined fields are omitted. */
export function httpRequest(
  { method, path }: { readonly method: Method; readonly path: string },
  input: object,
  { dryRun = false }: { readonly dryRun?: boolean } = {},
): { readonly method: Method; readonly url: string; readonly body: object | undefined } {
  const fields = new Map<string, unknown>(Object.entries(input).filter(([, value]) => value !== undefined));
  const query: [string, unknown][] = dryRun ? [['dryRun', true]] : [];
  const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => {
    const id = String(fields.get(name) ?? '');
    fields.delete(name);
    if (!isUnsafeInPath(id)) return encodeURIComponent(id);
    query.push([name, id]);
    return ID_IN_QUERY;
  });
  if (!hasBody(method)) query.push(...fields);
  const pairs = query.flatMap(([name, values]) =>
    [values].flat().map((value) => `${name}=${encodeURIComponent(String(value))}`),
  );
  return {
    method,
    url: `${API_V2}${filled}${pairs.length === 0 ? '' : '?'}${pairs.join('&')}`,
    body: hasBody(method) ? Object.fromEntries(fields) : undefined,
  };
}
