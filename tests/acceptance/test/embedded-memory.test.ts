// A program that calls createBroker() without a directory.

import { embed } from '../src/embedded.js';
import { tryPromises } from '../src/promises.js';

tryPromises('in memory', () => embed('in memory'));
