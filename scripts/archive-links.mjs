// Makes the links of the Markdown pages in an archive work there.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';

/**
 * Replaces links to files outside the archive, such as sources, with their text. Pages have the same path as in the
 * repository, except that the top level of a library's archive is `home`, such as `packages/wal`.
 */
export function repairLinks(folder, home = '.') {
  for (const page of readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.md'))) {
    const here = posix.dirname(page.replaceAll(sep, '/'));
    const repair = (link, words, path, anchor = '') => {
      if (path === '' || /^[a-z]+:/.test(path)) return link;
      const inRepository = posix.join(here === '.' ? home : here, path);
      const target = inRepository.replace(`${home}/`, '');
      const isReplaced = home !== '.' && posix.dirname(inRepository) === '.'; // such as the repository's README
      if (isReplaced || !existsSync(join(folder, target))) return words;
      return link.replace(/\([^(]*\)$/, `(${posix.relative(here, target)}${anchor})`);
    };
    const text = readFileSync(join(folder, page), 'utf8');
    writeFileSync(join(folder, page), text.replace(/!?\[([^\]]+)\]\(([^)#\s]*)(#[^)\s]*)?\)/g, repair));
  }
}
