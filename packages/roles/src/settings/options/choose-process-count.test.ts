import { describe, expect, it } from '@jest/globals';
import { adviceFor, processCount } from './choose-process-count.js';

const MACHINE = { cores: 4, platform: 'linux', version: '24.1.0' };
const OLD = { ...MACHINE, version: '22.11.0' };

describe('auto', () => {
  it('is one process per core, up to the number that a server can use', () => {
    expect(processCount('auto', MACHINE)).toEqual({ processes: 4, here: 'serves only' });
    expect(processCount('auto', { ...MACHINE, cores: 64 })).toMatchObject({ processes: 8 });
  });

  it('is one process if processes cannot share a port, and reports why', () => {
    expect(processCount('auto', OLD)).toEqual({
      processes: 1,
      here: 'listens',
      why: 'mqtt.processes = "auto" is 1 here: sharing a port between processes requires Node 22.12 or newer, but this is 22.11.0',
    });
    expect(processCount('auto', { ...MACHINE, platform: 'darwin' }).processes).toBe(1);
  });
});

it('recommends more processes if they would help', () => {
  expect(adviceFor(MACHINE)).toBe(
    'this server uses one of 4 cores, and that core is saturated: with mqtt.processes = "auto" it uses all cores',
  );
  expect(adviceFor(OLD)).toContain('with mqtt.processes = "auto" and Node 22.12 or newer it');
  expect(adviceFor({ ...MACHINE, cores: 1 })).toBeUndefined();
});

describe('a number', () => {
  it('is accepted if processes can share a port, and rejected otherwise', () => {
    expect(processCount(3, { ...MACHINE, version: '22.12.0' })).toEqual({ processes: 3, here: 'listens' });
    expect(processCount(1, OLD)).toEqual({ processes: 1, here: 'listens' });
    expect(() => processCount(3, OLD)).toThrow('mqtt.processes is 3, but only 1 is possible here');
  });
});
