import { expect, it } from '@jest/globals';
import { type ConvertedBridge, identifyBridges } from './convert-bridges.js';
import { Report } from './report.js';
import { Settings } from './settings.js';

const bridge = (name: string, clientId?: string): ConvertedBridge => ({
  name,
  line: { file: undefined, number: 1, option: 'connection', value: name },
  clientId,
  localClientId: undefined,
});

function identify(sessions: readonly string[], given?: string) {
  const [settings, report] = [new Settings(), new Report()];
  const bridges = [bridge('up'), bridge('eu.up'), bridge('named', 'barn.up')];
  const queues = identifyBridges(bridges, sessions, { given, local: 'here' }, { settings, report });
  const clientId = settings.table('bridges.up').values.get('client_id');
  return { queues: Object.fromEntries(queues), clientId, remarks: report.of('differs').join() };
}

it("takes the host name from the sessions of Mosquitto's bridges", () => {
  expect(identify(['sensor.up', 'local.box.lan.up', 'local.box.lan.eu.up', 'local.barn.up'])).toEqual({
    queues: { 'local.box.lan.up': 'up', 'local.box.lan.eu.up': 'eu.up', 'local.barn.up': 'named' },
    clientId: 'box.lan.up',
    remarks: '',
  });
});

it('asks for the host name if the sessions show several', () => {
  const sessions = ['local.old.up', 'local.new.up'];
  expect(() => identify(sessions)).toThrow(/\(old, new\). Add --hostname/);
  expect(identify(sessions, 'new')).toMatchObject({ clientId: 'new.up', queues: { 'local.new.up': 'up' } });
});

it('reports that it assumes the name of this machine', () => {
  expect(identify([])).toMatchObject({ clientId: 'here.up', remarks: expect.stringContaining('--hostname') });
});
