import preset from '../../jest.preset.mjs';

// One file at a time, because each starts several JVMs.
export default { ...preset, maxWorkers: 1, testTimeout: 300_000 };
