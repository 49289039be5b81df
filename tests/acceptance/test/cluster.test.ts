// Three nodes that are one service, with every client at another node than the one before.

import { serve } from '../src/composition.js';
import { tryPromises } from '../src/promises.js';

tryPromises('servers', () => serve('three nodes'));
