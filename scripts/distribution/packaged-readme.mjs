// Adapts the pages to a package, which has no sources to build or test, and has the libraries as subpaths.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifest } from '../run.mjs';

/** `platform` is undefined for the npm package. */
export function adaptPages(folder, { platform, withNode }) {
  const edit = (page, change) => writeFileSync(join(folder, page), change(readFileSync(join(folder, page), 'utf8')));
  const unpacked = `robustmq-${manifest.version}-${platform}${withNode ? '-self-contained' : ''}`;
  const install = `npm install PATH/TO/${platform === undefined ? `robustmq-${manifest.version}.tgz` : unpacked}`;
  const withoutBuild = (text) =>
    text
      .replace('Build the package in a clone, and install it', 'Install the package')
      .replace(/^npm run package.*\n/gm, '')
      .replace(/^npm install PATH\/TO\/dist\/\S+/gm, install);
  edit('README.md', (text) => packagedReadme(text, { platform, withNode }));
  for (const page of ['docs/embed.md', 'examples/README.md']) edit(page, withoutBuild);
  for (const library of readdirSync(join(folder, 'packages')))
    edit(`packages/${library}/README.md`, (text) => withoutBuild(text).replaceAll('@robustmq/', 'robustmq/'));
}

function packagedReadme(readme, { platform, withNode }) {
  const inArchive = platform?.startsWith('win32') ? 'bin\\robust-server' : 'bin/robust-server';
  const program = platform === undefined ? 'npx robust-server' : inArchive;
  const needs = withNode ? 'includes Node' : 'needs only Node 20.19, or 22.3 or later';
  const place = platform === undefined ? 'In the project that has installed it' : 'In this directory';
  const replacements = [
    [
      /needs only Node[\s\S]*?(?=The \[tutorial\])/g,
      `${needs}. ${place}:\n\n\`\`\`sh\nrobust-server start\n\`\`\`\n\n`,
    ],
    [/ In a clone, the command is `bin\/robust-server`\./g, ''],
    [/^robust-server/gm, program],
  ];
  return replacements.reduce((text, [pattern, replacement]) => text.replace(pattern, replacement), readme);
}
