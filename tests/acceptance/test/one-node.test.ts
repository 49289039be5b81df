// One node with all roles: what `npm start` gives.

import { serve } from '../src/composition.js';
import { tryPromises } from '../src/promises.js';

tryPromises('servers', () => serve('one node'));
