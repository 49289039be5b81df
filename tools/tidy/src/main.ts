import { describeFinding, type Finding } from './finding.js';
import { checkRepository } from './repository.js';

/** Returns the output of `tidy.mjs`. The arguments are directories or files. Default: the whole repository. */
export function report(root: string, args: readonly string[]): { readonly text: string; readonly isTidy: boolean } {
  const folders = args.map((arg) => arg.replace(/^\.\/|\/$/g, ''));
  const isAsked = ({ path }: Finding): boolean =>
    folders.length === 0 || folders.some((folder) => path === folder || path.startsWith(`${folder}/`));
  const lines = checkRepository(root).filter(isAsked).map(describeFinding);
  const isTidy = lines.length === 0;
  return { text: [...lines, isTidy ? 'Tidy.' : `\n${lines.length} to fix.`, ''].join('\n'), isTidy };
}
