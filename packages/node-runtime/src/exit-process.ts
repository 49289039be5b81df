/** The only call of process.exit(). The caller must flush all output first. */
export function exitProcess(code: number): never {
  process.exit(code);
}
