// A program that calls createBroker() with a directory.

import { embed } from '../src/embedded.js';
import { tryPromises } from '../src/promises.js';

tryPromises('embedded', () => embed('in a directory'));
