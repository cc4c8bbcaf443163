/**
 * Bundles the script and style of each page into one self-contained file in `dist/pages`. Its Content
 * Security Policy allows only that script, and connections only to its own origin.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, relative } from 'node:path';
import process from 'node:process';
import { excerptsFor } from '../dist/tools/lab/excerpts.js';
import { instrument, INSTRUMENTED_FILES } from '../dist/tools/mutants/instrument.js';

// Without development dependencies, esbuild and preact are on NODE_PATH, which `import` ignores.
const { build } = createRequire(import.meta.url)('esbuild');

const read = (file) => readFileSync(file, 'utf8');

const SOURCES = { live: 'src/pages/live', lab: 'tools/lab/page' };

/** The laboratory runs the core with a switch for each mutant. */
const MUTANTS = {
  name: 'mutants',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const file = relative('.', path);
      if (!INSTRUMENTED_FILES.has(file)) return undefined;
      return { contents: instrument(file, read(file)), loader: 'ts' };
    });
  },
};

/** The sections and functions that the lessons link to. */
const LESSONS = 'tools/lab/page/lessons';
const lessons = readdirSync(LESSONS).filter((file) => file.endsWith('.txt'));
const excerpts = excerptsFor(
  lessons.map((file) => read(`${LESSONS}/${file}`)),
  read,
);

const hashOf = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

mkdirSync('dist/pages', { recursive: true });
for (const [name, source] of Object.entries(SOURCES)) {
  const { outputFiles } = await build({
    entryPoints: [`${source}/main.tsx`],
    outdir: 'dist/pages',
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    define: name === 'lab' ? { EXCERPTS: JSON.stringify(excerpts) } : {},
    nodePaths: process.env.NODE_PATH?.split(delimiter),
    plugins: name === 'lab' ? [MUTANTS] : [],
  });
  const [script, style] = ['.js', '.css'].map((end) =>
    outputFiles.find(({ path }) => path.endsWith(end)).text.trimEnd(),
  );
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
    read(`${source}/page.html`),
  );
  writeFileSync(`dist/pages/${name}.html`, page);
}
