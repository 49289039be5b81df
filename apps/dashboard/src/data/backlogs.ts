import { signal } from '@preact/signals';
import type { Backlog } from './api-types.js';

/** The backlogs that the page lists. They are counted, whereas the flow diagram may have only an upper bound. */
export const listedBacklogs = signal<readonly Backlog[]>([]);
