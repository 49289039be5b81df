// The licence notices and the SBOM. Scanners see no packages inside a bundle, so both come from the bundler's inputs.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';

/** Returns the npm packages that contain these source files, each as `{ name, version, license, purl, notice }`. */
export function packagesIn(inputs) {
  const folders = inputs.flatMap(
    (input) => /^(?:\(disabled\):)?(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(input.replaceAll(sep, '/'))?.[1] ?? [],
  );
  return [...new Set(folders)].map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    const file = readdirSync(folder).find((entry) => /^(licen[cs]e|copying)/i.test(entry));
    return {
      name,
      version,
      license: typeof license === 'string' ? license : license?.type,
      purl: purlOf({ name, version }),
      notice: file ? readFileSync(join(folder, file), 'utf8') : 'The package has no licence file.\n',
    };
  });
}

/** Writes THIRD-PARTY-NOTICES.txt and sbom.cdx.json (CycloneDX 1.6). `product` is the root package.json. */
export function writeThirdParty(folder, product, packages) {
  const unique = [...new Map(packages.map((one) => [one.purl, one])).values()];
  unique.sort((a, b) => (a.purl < b.purl ? -1 : 1));
  const notices = unique.map(({ name, version, license, notice }) => `${name} ${version} (${license})\n\n${notice}`);
  writeFileSync(join(folder, 'THIRD-PARTY-NOTICES.txt'), notices.join(`\n${'-'.repeat(78)}\n\n`));
  const component = { ...componentOf({ ...product, purl: purlOf(product) }), type: 'application' };
  const content = {
    metadata: { component },
    components: unique.map(componentOf),
    dependencies: [{ ref: component.purl, dependsOn: unique.map(({ purl }) => purl) }],
  };
  const sbom = { bomFormat: 'CycloneDX', specVersion: '1.6', version: 1, ...content };
  writeFileSync(join(folder, 'sbom.cdx.json'), `${JSON.stringify(sbom, undefined, 2)}\n`);
}

const purlOf = ({ name, version }) => `pkg:npm/${name.replace('@', '%40')}@${version}`;

function componentOf({ type = 'library', name, version, license, purl, cpe }) {
  return { type, 'bom-ref': purl, name, version, licenses: license && [{ expression: license }], purl, cpe };
}
