// A cluster of three nodes, to which clients connect round-robin.

import { serve } from '../src/composition.js';
import { tryPromises } from '../src/promises.js';

tryPromises('servers', () => serve('three nodes'));
