import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { AccessStore } from '@robustmq/mqtt-broker/access';
import { Role } from '../src/api-schemas/index.js';
import { LoginSessions } from '../src/http-api/login-sessions.js';
import { AuditLog } from '../src/operations/audit-log.js';
import { Download } from '../src/operations/operation.js';
import { OPERATIONS } from '../src/operations/operation-table.js';
import { DashboardFixture } from './dashboard-fixture.js';
import { SAMPLES } from './operation-samples.js';

let api: DashboardFixture;
let paths: Record<string, Record<string, object>>;
/** The cookie of a user who is named after the role. */
const cookies = new Map<Role, string>();

beforeAll(async () => {
  api = await DashboardFixture.start();
  await api.logIn();
  const logins = new LoginSessions(api.meta, api.broker.clock);
  for (const role of Role.options) {
    await new AccessStore(api.meta).setUser(`${role}-user`, 'secret', { role });
    const { value } = await logins.sign({ name: `${role}-user` });
    cookies.set(role, `${api.cookie?.split('=')[0]}=${value}`);
  }
  paths = (await api.call({ method: 'GET', path: '/openapi.json' })).body.paths;
});
afterAll(() => api[Symbol.asyncDispose]());

it('every operation has a sample and a unique route', () => {
  expect(Object.keys(OPERATIONS).sort()).toEqual(Object.keys(SAMPLES).sort());
  const routes = Object.values(OPERATIONS).map(({ method, path }) => `${method} ${path}`);
  expect(new Set(routes).size).toBe(routes.length);
});

describe.each(Object.entries(OPERATIONS))('%s', (name, operation) => {
  const { method, path, role, summary, status = 200 } = operation;

  it('is described in OpenAPI', () => {
    expect(paths[path]?.[method.toLowerCase()]).toMatchObject({
      operationId: name,
      summary,
      security: expect.arrayContaining([{ token: [role] }]),
      responses: { [status]: { content: expect.anything() } },
    });
  });

  it('is refused without its role, and is audited if it changes anything', async () => {
    api.broker.clock.advance('1s'); // the rate limit
    const sample = SAMPLES[name];
    if (sample === undefined) throw new RangeError(`add ${name} to operation-samples.ts`);
    const { input, output } = typeof sample === 'function' ? await sample(api) : sample;
    const run = jest.spyOn(operation, 'run');
    if (output !== undefined) run.mockResolvedValue(output);
    const log = new AuditLog(api.meta, api.broker.clock);
    api.broker.clock.advance('1ms'); // the log is sorted by time
    const before = (await log.newest(10_000)).length;
    const newEntries = async () => (await log.newest(10_000)).slice(0, -before || undefined);

    expect(await api.call(operation, input, { cookie: '' })).toMatchObject({ body: { code: 'UNAUTHENTICATED' } });
    for (const lower of Role.options.slice(0, Role.options.indexOf(role)))
      expect(await api.call(operation, input, { cookie: cookies.get(lower) })).toMatchObject({
        status: 403,
        body: { code: 'PERMISSION_DENIED' },
      });
    const cookie = cookies.get(role);
    if (operation.preview === undefined || output === undefined) {
      const { body } = await api.call(operation, input, { cookie, dryRun: true });
      expect(body).toMatchObject(operation.preview ? { dryRun: true } : { errors: [{ field: 'dryRun' }] });
      if (operation.preview) expect(operation.previewOutput.parse(body)).toEqual(body);
      if (operation.preview) expect(operation.replacedOutput?.safeParse(body).error).toBeUndefined(); // also status 200
    }
    expect(run).not.toHaveBeenCalled();
    expect(await newEntries()).toEqual([]);

    const response = await api.call(operation, input, { cookie });
    expect(response).toEqual(expect.objectContaining({ status }));
    if (operation.output !== Download) expect(operation.output.parse(response.body)).toEqual(response.body);
    const users = new Set((await newEntries()).map(({ who }) => who));
    if (method !== 'GET' || operation.audit !== undefined) expect([...users]).toEqual([`${role}-user`]);
    else expect([...users]).toEqual([]);
  });
});
