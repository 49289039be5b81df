export {
  type Command,
  command,
  type Example,
  type FlagTypes,
  type Program,
  parseCommand,
} from './command-table-parser.js';
