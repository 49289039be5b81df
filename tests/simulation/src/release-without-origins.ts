// The brokers and bridges of 0.15.0. bundle.mjs replaces this module with them, if the clone has that release.

import type { Release } from '../../../packages/bridges/test/sites.js';

export const releaseWithoutOrigins: Release | undefined = undefined;
