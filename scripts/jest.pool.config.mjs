// The Jest configuration of a stage, whose workers run many files each.
import preset from '../jest.preset.mjs';

export default {
  ...preset,
  // Jest does not free all the memory of a test file. Before Node 24, each file also leaves an AsyncLocalStorage that
  // slows down every later promise of its worker, so workers are replaced sooner.
  workerIdleMemoryLimit: Number.parseInt(process.versions.node, 10) < 24 ? '500MB' : '1500MB',
};
