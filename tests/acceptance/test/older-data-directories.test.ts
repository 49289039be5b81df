// The archives that data-directories.test.ts leaves out.

import { ARCHIVES, LAST_RELEASE, SAMPLE, testArchives, testDamagedArchives } from './data-directories.js';

testArchives(ARCHIVES.filter((name) => !SAMPLE.includes(name)));
testDamagedArchives(ARCHIVES.filter((name) => name.includes('killed') && !name.includes(LAST_RELEASE)));
