/**
 * Builds `dist`. npm runs this after an install, before a start and before the tests; a step is left out while the files
 * that it reads are as they were when it was done last.
 *
 * `npm ci --omit=dev` brings no compiler: then npm fetches the one that needs no types, for this one run, and what is
 * built is just what runs. Without a network that install is left as it is, and told so.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import process from 'node:process';

const read = (file) => JSON.parse(readFileSync(file, 'utf8'));
const { scripts, bin } = read('package.json');

/** The fingerprints of what the steps have read. It goes with the folder. */
const NOTES = 'dist/.built.json';

const PROGRAM = ['src', 'clients/typescript'];

/** Each step is a script of package.json: what it reads, and a file that is there when it was done. */
const STEPS = {
  compile: { reads: [...PROGRAM, 'bench', 'test', 'tsconfig.json'], makes: 'dist/src/cli/paxosd.js' },
  checks: { reads: ['schema', 'scripts/compile-schemas.js'], makes: 'dist/checks.cjs' },
  scan: { reads: ['src/wire/bytes/scan.wat', 'scripts/compile-scan.js'], makes: 'dist/scan.cjs' },
  bundle: { reads: PROGRAM, makes: 'dist/main.js' },
  pages: { reads: ['src', 'scripts/make-pages.js'], makes: 'dist/pages/lab.html' },
  manual: { reads: [...PROGRAM, 'package.json', 'scripts/make-manual.js'], makes: 'dist/paxosd.1' },
};

/** Tests read much that no step does. */
const IS_READ = /\.(ts|tsx|css|html|wat|json|js)$/;

function filesIn(path) {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path, { withFileTypes: true })
    .filter((item) => item.isDirectory() || IS_READ.test(item.name))
    .flatMap((item) => (item.isDirectory() ? filesIn(`${path}/${item.name}`) : [`${path}/${item.name}`]));
}

function fingerprint({ reads }, command) {
  const hash = createHash('sha256').update(command);
  for (const file of ['package-lock.json', ...reads].flatMap(filesIn)) {
    hash.update(`\n${file}\n`).update(readFileSync(file));
  }
  return hash.digest('hex');
}

/** The command of each step where `npm ci --omit=dev` has left out the compilers. */
function commandsWithoutCompilers() {
  const { packages } = read('package-lock.json');
  const flagFor = (name) => `--package=${name}@${packages[`node_modules/${name}`].version}`;
  const fetching = (...names) => `npm exec --yes ${names.map(flagFor).join(' ')} --`;
  const fetched = fetching('esbuild');
  // `npm exec` installs both packages in one directory outside the project. NODE_PATH lets esbuild find preact there.
  const pages = 'NODE_PATH="$(dirname "$(command -v esbuild)")/.." npm run --silent pages';
  const sources = PROGRAM.flatMap(filesIn).filter((file) => file.endsWith('.ts'));
  return {
    compile: `${fetched} esbuild ${sources.join(' ')} --outdir=dist --outbase=. --log-level=warning`,
    checks: scripts.checks,
    bundle: `${fetched} npm run --silent bundle`,
    pages: `${fetching('esbuild', 'preact')} sh -c '${pages}'`,
    manual: scripts.manual,
  };
}

/** Does what is to be done, and returns whether all of it went well. */
function build(commands) {
  const done = existsSync(NOTES) ? read(NOTES) : {};
  const env = { ...process.env, PATH: `node_modules/.bin:${process.env.PATH}` };
  for (const [name, step] of Object.entries(STEPS)) {
    const command = commands[name];
    if (command === undefined) continue;
    const found = fingerprint(step, command);
    if (done[name] === found && existsSync(step.makes)) continue;
    if (spawnSync(command, { shell: true, stdio: 'inherit', env }).status !== 0) return false;
    done[name] = found;
    mkdirSync('dist', { recursive: true });
    writeFileSync(NOTES, JSON.stringify(done));
  }
  for (const file of Object.values(bin)) chmodSync(file, 0o755);
  return true;
}

/** A package for others has types in it, so it is never made without the compiler that checks them. */
const is_for_others = ['pack', 'publish'].includes(process.env.npm_command ?? '');

if (existsSync('node_modules/typescript') || is_for_others) {
  process.exitCode = build(scripts) ? 0 : 1;
} else if (!build(commandsWithoutCompilers())) {
  const state = existsSync(STEPS.bundle.makes)
    ? 'What was built before is still there'
    : 'There is no command to run yet';
  process.stderr.write(
    `paxosd: could not be built, as there is no compiler. ${state}; "npm run build" tries again.\n`,
  );
  process.exitCode = process.env.npm_lifecycle_event === 'postprepare' ? 0 : 1;
}
