/**
 * Makes each page below `src/pages` one file in `dist/pages` that needs no other: its `page.html` with the style and the
 * script inside, which esbuild has bundled before. The page may run that script and no other, and speak to its own server only.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';

const BUNDLES = 'dist/pages/bundles';

const hashOf = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

for (const name of readdirSync(BUNDLES)) {
  const script = readFileSync(`${BUNDLES}/${name}/main.js`, 'utf8').trimEnd();
  const style = readFileSync(`${BUNDLES}/${name}/main.css`, 'utf8').trimEnd();
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf(script)}`,
    `style-src ${hashOf(style)}`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
  ].join('; ');
  const parts = [
    [
      '<meta charset="utf-8" />',
      (tag) => `${tag}\n<meta http-equiv="Content-Security-Policy" content="${policy}" />`,
    ],
    ['<link rel="stylesheet" href="main.css" />', () => `<style>${style}</style>`],
    ['<script type="module" src="main.js"></script>', () => `<script type="module">${script}</script>`],
  ];
  const page = parts.reduce(
    (text, [tag, make]) => {
      if (!text.includes(tag)) throw new Error(`src/pages/${name}/page.html has no ${tag}`);
      return text.replace(tag, make);
    },
    readFileSync(`src/pages/${name}/page.html`, 'utf8'),
  );
  writeFileSync(`dist/pages/${name}.html`, page);
}
rmSync(BUNDLES, { recursive: true });
