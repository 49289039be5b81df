// Helpers for the other packages. It is not a public interface.

export { diskSpaceOf } from './disk/node-disk.js';
