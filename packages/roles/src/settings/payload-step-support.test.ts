import { expect, it } from '@jest/globals';
import { assertStepsSupported } from './payload-step-support.js';

const settings = (erp: object) => ({ node_id: 1, bridges: { erp } }) as never;
const row = (id: number, fields: object) => ({ id, ...fields }) as never;
const running = (id: number, featureLevel: number) => row(id, { registration: { featureLevel } });
const down = (id: number, featureLevel?: number, digests = {}) => row(id, { settings: { featureLevel, digests } });
const WHEN = settings({ when: 'true' });

it.each(['when', 'changed', 'schema', 'decode'])('refuses %s beside outdated nodes, running or down', async (name) => {
  const rows = [running(1, 8), running(2, 7), down(3, 7), down(4), down(5, 8)];
  await expect(assertStepsSupported(settings({ [name]: 'x' }), () => rows, settings({}))).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining(`bridges.erp.${name} needs this release on all nodes, but nodes 2, 3 and 4 last`),
  });
});

it.each([
  ['the node itself has yet to restart', [running(1, 7)]],
  ['an upgraded node has yet to replace its record', [{ ...(down(2, 7) as object), ...(running(2, 8) as object) }]],
  ['a node that is down had no broker', [row(2, {})]],
  ['the bridge had a step before the outdated node appeared', [down(2, 8, { 'bridges.erp.changed': 'd' }), down(3, 7)]],
])('accepts a step if %s', async (_, rows) => {
  await expect(assertStepsSupported(WHEN, () => rows as never)).resolves.toBeUndefined();
});

it('needs no metadata for a bridge without a step, or with one that runs', async () => {
  const unavailable = () => Promise.reject(new Error('no quorum'));
  await expect(assertStepsSupported(settings({}), unavailable)).resolves.toBeUndefined();
  await expect(assertStepsSupported(WHEN, unavailable, settings({ changed: 'x' }))).resolves.toBeUndefined();
  await expect(assertStepsSupported(WHEN, unavailable, settings({}))).rejects.toThrow('no quorum');
});
