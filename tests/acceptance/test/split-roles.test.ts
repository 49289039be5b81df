// The programs meta-only and broker-only, one of each.

import { serve } from '../src/composition.js';
import { tryPromises } from '../src/promises.js';

tryPromises('servers', () => serve('meta-only and broker-only'));
