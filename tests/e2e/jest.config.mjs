import preset from '../../jest.preset.mjs';

// These tests mostly wait for servers, so a third worker can use the idle CPU time.
export default { ...preset, maxWorkers: 3 };
