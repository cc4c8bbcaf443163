/**
 * Builds `dist` incrementally: a step is skipped while its inputs are unchanged. npm runs this after an
 * install, and before starting and testing.
 *
 * After `npm ci --omit=dev` there is no compiler. The build then fetches esbuild and preact temporarily
 * and produces only the runtime files. Without a network, it prints a warning and lets the install succeed.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import process from 'node:process';

const read = (file) => JSON.parse(readFileSync(file, 'utf8'));
const { bin } = read('package.json');

/** The fingerprints of each step's inputs. Deleting `dist` resets them. */
const FINGERPRINTS = 'dist/.built.json';

const PROGRAM = ['src', 'tools', 'clients/typescript'];

/** The entry points that `paxosd` chooses from. Each gets a bundle. */
const ENTRY_POINTS = ['main', 'main-start', 'main-cluster', 'main-status'];

function bundleCommand(entry, outfile, ...flags) {
  return [
    `esbuild ${entry} --outfile=${outfile} --bundle --packages=external "--external:#tools/*"`,
    '--alias:node:http=./scripts/lazy-http.cjs --platform=node --format=esm --target=node26',
    '--minify-whitespace --line-limit=160 --log-level=warning',
    ...flags,
  ].join(' ');
}

/** The shell command of each step. None contains a single quote, so that `sh -c '…'` can wrap it. */
const COMMANDS = {
  compile: 'tsc -p tsconfig.json',
  instrument: 'node scripts/instrument.js',
  checks: 'node scripts/compile-schemas.js',
  scan: 'node scripts/compile-scan.js',
  native: 'node scripts/copy-native.js',
  bundle: [
    ...ENTRY_POINTS.map((name) => bundleCommand(`dist/src/cli/${name}.js`, `dist/${name}.js`)),
    bundleCommand(
      'dist/src/keep/replica/main.js',
      'dist/replica.js',
      '--alias:paxosd/client=./dist/clients/typescript/app.js',
    ),
  ].join(' && '),
  pages: 'node scripts/make-pages.js',
  manual: 'node scripts/make-manual.js',
};

/** The steps in order, with their inputs and the outputs whose absence repeats them. */
const STEPS = {
  compile: { reads: [...PROGRAM, 'bench', 'test', 'tsconfig.json'], makes: ['dist/src/cli/paxosd.js'] },
  instrument: {
    reads: [...PROGRAM, 'bench', 'test', 'scripts/instrument.js'],
    makes: ['dist/instrumented/src/index.js'],
  },
  checks: { reads: ['schema', 'scripts/compile-schemas.js'], makes: ['dist/checks.cjs'] },
  scan: { reads: ['src/wire/bytes/scan.wat', 'scripts/compile-scan.js'], makes: ['dist/scan.cjs'] },
  native: { reads: ['scripts/copy-native.js'], makes: ['dist/native/LICENSE.txt'] },
  bundle: {
    reads: [...PROGRAM, 'scripts/lazy-http.cjs'],
    makes: [...ENTRY_POINTS, 'replica'].map((name) => `dist/${name}.js`),
  },
  pages: {
    reads: ['src', 'tools', 'docs/design/paxos.md', 'scripts/make-pages.js'],
    makes: ['dist/pages/lab.html'],
  },
  manual: { reads: [...PROGRAM, 'package.json', 'scripts/make-manual.js'], makes: ['dist/paxosd.1'] },
};

/** Sources and the laboratory's lessons. Other files, such as test data, are not inputs of any step. */
const IS_READ = /\.(ts|tsx|css|html|wat|json|js)$|\/lessons\/.*\.txt$/;

function filesIn(path) {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path, { withFileTypes: true })
    .filter((item) => item.isDirectory() || IS_READ.test(`${path}/${item.name}`))
    .flatMap((item) => (item.isDirectory() ? filesIn(`${path}/${item.name}`) : [`${path}/${item.name}`]));
}

function fingerprint({ reads }, command) {
  const hash = createHash('sha256').update(command);
  for (const file of ['package-lock.json', ...reads].flatMap(filesIn)) {
    hash.update(`\n${file}\n`).update(readFileSync(file));
  }
  return hash.digest('hex');
}

/** The command of each step when development dependencies are not installed. */
function commandsWithoutCompilers() {
  const { packages } = read('package-lock.json');
  const flagFor = (name) => `--package=${name}@${packages[`node_modules/${name}`].version}`;
  const fetching = (...names) => `npm exec --yes ${names.map(flagFor).join(' ')} --`;
  const fetched = fetching('esbuild');
  // `npm exec` installs its packages in one directory outside the project, where NODE_PATH finds them.
  const beside = 'NODE_PATH="$(dirname "$(command -v esbuild)")/.."';
  const sources = PROGRAM.flatMap(filesIn).filter((file) => file.endsWith('.ts'));
  return {
    compile: `${fetched} esbuild ${sources.join(' ')} --outdir=dist --outbase=. --log-level=warning`,
    checks: COMMANDS.checks,
    native: COMMANDS.native,
    bundle: `${fetched} sh -c '${COMMANDS.bundle}'`,
    pages: `${fetching('esbuild', 'preact')} sh -c '${beside} ${COMMANDS.pages}'`,
    manual: COMMANDS.manual,
  };
}

/** The compiler leaves the output of a deleted or moved source file, and mocha would run such a test. */
function removeOrphans() {
  const directories = [...PROGRAM, 'bench', 'test'].map((path) => `dist/${path}`).filter(existsSync);
  for (const file of directories.flatMap(filesIn)) {
    const stem = /^dist\/(.*)\.js$/.exec(file)?.[1];
    if (stem === undefined || existsSync(`${stem}.ts`)) continue;
    for (const ending of ['js', 'js.map', 'd.ts']) rmSync(`dist/${stem}.${ending}`, { force: true });
  }
}

/** Provides `./kvapp` for `paxosd --app ./kvapp`, unless the user has a program of that name. */
function linkKeyValueApp() {
  if (lstatSync('kvapp', { throwIfNoEntry: false }) !== undefined) return;
  try {
    symlinkSync(bin.kvapp, 'kvapp');
  } catch (error) {
    // Some file systems have no symbolic links, and the build is complete without this one.
    process.stderr.write(`paxosd: cannot link ./kvapp (${error.code}); use "--app kvapp" instead.\n`);
  }
}

/** Runs the outdated steps and returns whether all succeeded. */
function build(commands) {
  const done = existsSync(FINGERPRINTS) ? read(FINGERPRINTS) : {};
  const env = { ...process.env, PATH: `node_modules/.bin:${process.env.PATH}` };
  for (const [name, step] of Object.entries(STEPS)) {
    const command = commands[name];
    if (command === undefined) continue;
    const found = fingerprint(step, command);
    if (done[name] === found && step.makes.every(existsSync)) continue;
    if (name === 'compile') removeOrphans();
    if (spawnSync(command, { shell: true, stdio: 'inherit', env }).status !== 0) return false;
    done[name] = found;
    mkdirSync('dist', { recursive: true });
    writeFileSync(FINGERPRINTS, JSON.stringify(done));
  }
  for (const file of Object.values(bin)) chmodSync(file, 0o755);
  linkKeyValueApp();
  return true;
}

/** A published package must include type declarations, so it always requires the TypeScript compiler. */
const is_packaging = ['pack', 'publish'].includes(process.env.npm_command ?? '');

if (existsSync('node_modules/typescript') || is_packaging) {
  process.exitCode = build(COMMANDS) ? 0 : 1;
} else if (!build(commandsWithoutCompilers())) {
  const state = STEPS.bundle.makes.every(existsSync)
    ? 'The previous build is unchanged'
    : 'The commands are not available yet';
  process.stderr.write(
    `paxosd: the build failed because no compiler is available. ${state}; run "npm run build" to retry.\n`,
  );
  process.exitCode = process.env.npm_lifecycle_event === 'postprepare' ? 0 : 1;
}
