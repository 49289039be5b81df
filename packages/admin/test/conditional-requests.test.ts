import { afterAll, beforeAll, beforeEach, expect, it } from '@jest/globals';
import { DashboardFixture } from './dashboard-fixture.js';

const PATH = '/authorization/rules/pumps';

let api: DashboardFixture;
/** The entity tag of the set at the start of a test. */
let tag: string;

const put = (rule: string, headers: Record<string, string> = {}, { query = '', node = 1 } = {}) =>
  api.ask(PATH + query, { method: 'PUT', body: { rules: [rule] }, headers }, node);
const storedRules = async () => (await api.ask(PATH)).body.rules;

beforeAll(async () => {
  api = await DashboardFixture.start({ nodes: 2 });
  await api.logIn();
});
beforeEach(async () => {
  api.broker.clock.advance('1s'); // the rate limit
  await put('allow all first/#');
  tag = (await api.ask(PATH)).headers.get('etag') ?? '';
});
afterAll(() => api[Symbol.asyncDispose]());

it('lists the revision that is the entity tag of a rule set', async () => {
  expect(tag).toBe(`"${(await api.ask('/authorization/rules')).body.items[0].revision}"`);
});

it('refuses to replace or delete a newer revision, also in a dry run', async () => {
  const headers = { 'if-match': tag };
  expect((await put('allow all second/#', headers)).status).toBe(200);
  for (const query of ['', '?dryRun=true']) {
    expect((await put('allow all third/#', headers, { query })).body).toMatchObject({ code: 'PRECONDITION_FAILED' });
    expect((await api.ask(PATH + query, { method: 'DELETE', headers })).status).toBe(412);
  }
  expect(await storedRules()).toEqual(['allow all second/#']);
});

it('neither recreates a deleted set, nor takes a recreated one for the old', async () => {
  const headers = { 'if-match': tag };
  expect((await api.ask(PATH, { method: 'DELETE', headers })).status).toBe(200);
  expect((await api.ask(PATH, { method: 'DELETE', headers })).status).toBe(404);
  for (const value of [tag, '*']) expect((await put('allow all #', { 'if-match': value })).status).toBe(412);
  expect((await put('allow all first/#', { 'if-none-match': '*' })).status).toBe(200);
  expect((await put('allow all #', headers)).status).toBe(412);
});

it('stores exactly one of several simultaneous changes on two nodes', async () => {
  const rules = [0, 1, 2, 3, 4, 5].map((index) => `allow all ${index}/#`);
  const answers = await Promise.all(rules.map((rule, i) => put(rule, { 'if-match': tag }, { node: 1 + (i % 2) })));
  expect(await storedRules()).toEqual(rules.filter((_, i) => answers[i]?.status !== 412));

  await api.ask(PATH, { method: 'DELETE' });
  const created = await Promise.all(
    rules.map((rule, i) => api.ask('/authorization/rules', { body: { name: 'pumps', rules: [rule] } }, 1 + (i % 2))),
  );
  expect(await storedRules()).toEqual(rules.filter((_, i) => created[i]?.status !== 409));
});

it.each([
  ['if-match', '*', 200],
  ['if-match', '"0", TAG', 200],
  ['if-match', 'W/TAG', 200],
  ['if-match', 'W/"0"', 412],
  ['if-match', '42', 400],
  ['if-match', '', 400],
  ['if-none-match', '*', 412],
  ['if-none-match', 'W/TAG', 412],
  ['if-none-match', '"0"', 200],
])('answers %s: %s with %d', async (header, value, status) => {
  expect((await put('allow all second/#', { [header]: value.replace('TAG', tag) })).status).toBe(status);
  expect(await storedRules()).toEqual([status === 200 ? 'allow all second/#' : 'allow all first/#']);
});

it('accepts a rule set as it was read', async () => {
  const { name, ...body } = (await api.ask(PATH)).body;
  expect((await api.ask(PATH, { method: 'DELETE' })).status).toBe(200);
  expect((await api.ask('/authorization/rules', { body: { name, ...body } })).status).toBe(201);
  expect((await api.ask(PATH, { method: 'PUT', body })).status).toBe(200);
});

it('refuses a condition that the operation would not check', async () => {
  const { body } = await api.ask('/bans', { body: { kind: 'client', value: 'a' }, headers: { 'if-match': tag } });
  expect(body).toMatchObject({ status: 400, errors: [{ field: 'If-Match' }] });
});
