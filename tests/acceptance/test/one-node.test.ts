// One node with all roles, as started by `npm start`.

import { serve } from '../src/composition.js';
import { tryPromises } from '../src/promises.js';

tryPromises('servers', () => serve('one node'));
