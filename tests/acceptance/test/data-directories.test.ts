// The server opens the data of every release, and its own.

import { LAST_RELEASE, SAMPLE, testArchives, testDamagedArchives, testThisVersion } from './data-directories.js';

testArchives(SAMPLE);
testDamagedArchives([`${LAST_RELEASE}-killed.tar.gz`]);
testThisVersion();
