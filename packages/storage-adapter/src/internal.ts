// Helpers for the other RobustMQ packages. They are not public API.

export { freesSpace } from './contract/reclaim.js';
