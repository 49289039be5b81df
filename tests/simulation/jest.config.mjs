import preset from '../../jest.preset.mjs';

// A stage gives the simulations only the CPU time that other tests leave, so their timeout spans that run.
export default { ...preset, testTimeout: 60 * 60_000 };
