/** Quotes an argument for a POSIX shell. */
export const posixQuoted = (text: string): string =>
  /^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;

/** Quotes an argument for this machine's shell. Of the two kinds of quotes, cmd.exe knows only double quotes. */
export function shellQuoted(text: string): string {
  if (process.platform !== 'win32') return posixQuoted(text);
  if (/^[\w./\\:=+-]+$/.test(text)) return text;
  return `"${text.replace(/(\\+)(?="|$)/g, '$1$1').replaceAll('"', '""')}"`;
}
