// Adapts the README to a package, which has no sources to build, test or run examples from.

/** `platform` is undefined for the npm package. */
export function packagedReadme(readme, { platform, withNode }) {
  const inArchive = platform?.startsWith('win32') ? 'bin\\robust-server' : 'bin/robust-server';
  const program = platform === undefined ? 'npx robust-server' : inArchive;
  const needs = withNode ? 'includes Node' : 'needs only Node 20.19 or later';
  const place = platform === undefined ? 'In the project that has installed it' : 'In this directory';
  const replacements = [
    [
      /needs only Node[\s\S]*?(?=The \[tutorial\])/g,
      `${needs}. ${place}:\n\n\`\`\`sh\nbin/robust-server start\n\`\`\`\n\n`,
    ],
    [/`npm start`/g, 'the server'],
    [/and receive it\./g, 'and read it back.'],
    [/^npx mqtt pub .*/gm, 'bin/robust-server publish hello/world "it works" --retain'],
    [/^npx mqtt sub .*/gm, 'bin/robust-server retained list'],
    [/^bin\/robust-server/gm, program],
  ];
  return replacements.reduce((text, [pattern, replacement]) => text.replace(pattern, replacement), readme);
}
