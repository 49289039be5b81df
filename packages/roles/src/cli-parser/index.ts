export { type Command, command, type Example, type FlagTypes, type Program, readCommand } from './program.js';
