// The planted faults test the simulators, not the product, so they have a CI stage of their own.
import config from './jest.config.mjs';

export default { ...config, testMatch: ['<rootDir>/planted-faults/*.test.ts'] };
