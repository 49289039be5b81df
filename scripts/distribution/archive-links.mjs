// Makes the links of the Markdown pages in an archive work there.
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';

const LINK = /!?\[([^\]]+)\]\(([^)#\s]*)(#[^)\s]*)?\)/g;

/**
 * Adds the files of the repository that the pages link to, if `includes` accepts their path. A link to any other missing
 * file is replaced by its text and the place of the file. Pages have the same path as in the repository, except that the
 * top level of a library's archive is `home`, such as `packages/wal`.
 */
export function completeManual(folder, { root, home = '.', includes }) {
  const pages = readdirSync(folder, { recursive: true }).filter((file) => file.endsWith('.md'));
  // The loop also visits the pages that it adds.
  for (const page of pages) {
    const here = posix.dirname(page.replaceAll(sep, '/'));
    const repair = (link, words, path, anchor = '') => {
      if (path === '' || /^[a-z]+:/.test(path)) return link;
      const inRepository = posix.join(here === '.' ? home : here, path);
      const target = inRepository.replace(`${home}/`, '');
      if (!existsSync(join(folder, target)) && includes(inRepository) && existsSync(join(root, inRepository))) {
        cpSync(join(root, inRepository), join(folder, target), { recursive: true });
        if (target.endsWith('.md')) pages.push(target);
      }
      const isReplaced = home !== '.' && posix.dirname(inRepository) === '.'; // such as the repository's README
      if (isReplaced || !existsSync(join(folder, target))) {
        const place = `\`${inRepository}\` in the repository`;
        return `/${inRepository}`.endsWith(`/${words.replaceAll('`', '')}`) ? place : `${words} (${place})`;
      }
      return link.replace(/\([^(]*\)$/, `(${posix.relative(here, target)}${anchor})`);
    };
    writeFileSync(join(folder, page), readFileSync(join(folder, page), 'utf8').replace(LINK, repair));
  }
}
