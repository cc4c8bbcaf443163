/**
 * Inlines the bundled script and style of each page into one self-contained file in
 * `dist/pages`. Its Content Security Policy allows only that script, and connections only to its own origin.
 */
import { createHash } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';

const BUNDLES = 'dist/pages/bundles';

const SOURCES = { live: 'src/pages/live', lab: 'tools/lab/page' };

const hashOf = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

for (const [name, source] of Object.entries(SOURCES)) {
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
      if (!text.includes(tag)) throw new Error(`${source}/page.html has no ${tag}`);
      return text.replace(tag, make);
    },
    readFileSync(`${source}/page.html`, 'utf8'),
  );
  writeFileSync(`dist/pages/${name}.html`, page);
}
rmSync(BUNDLES, { recursive: true });
