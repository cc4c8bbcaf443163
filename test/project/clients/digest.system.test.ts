import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { open, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { SEGMENT_BYTES } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { PROJECT } from '../../support/project.js';
import { describeWithReleases, initializeWithRelease, releasedScript } from '../../support/releases.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, type FakeConnection } from './fake-node.js';
import { describeInlineApps } from './inline-apps.js';
import { BUILD_TIMEOUT_MS } from './native.js';
import type { RunningProgram } from './programs.js';

/**
 * A save writes `saved`, in the background if the path contains `background`. The digest is the saved file followed
 * by the file `PATH.more`, and fails if that is missing.
 */
const SOURCES = {
  typescript: `
import { readFile, writeFile } from 'node:fs/promises';
async function save(path) {
  const written = writeFile(path, 'saved');
  return path.includes('background') ? { written } : written;
}
const digest = async (path) => (await readFile(path, 'utf8')) + (await readFile(path + '.more', 'utf8'));
runApp((value) => value, { state: { save, load() {}, digest } });`,
  python: `
from pathlib import Path
def save(path):
    write = lambda: Path(path).write_text("saved")
    return write if "background" in path else write()
def digest(path):
    result = Path(path).read_bytes() + Path(path + ".more").read_bytes()
    return result if "background" in path else result.decode()
run_app(lambda value, request: value, save=save, load=print, digest=digest)`,
  shell: `
handle() { paxosd_answer=$1; }
save() { printf saved >"$1"; }
digest() { cat "$1" "$1.more"; }
paxosd_run_app handle --save save --load true --digest digest --`,
  go: `package main

import (
	"os"
	"paxosd"
	"strings"
)

func save(path string) error {
	write := func() error { return os.WriteFile(path, []byte("saved"), 0o600) }
	if strings.Contains(path, "background") {
		return paxosd.InBackground(write)
	}
	return write()
}

func digest(path string) (string, error) {
	saved, _ := os.ReadFile(path)
	more, err := os.ReadFile(path + ".more")
	if err != nil && strings.Contains(path, "background") {
		panic(err)
	}
	return string(saved) + string(more), err
}

func main() {
	paxosd.RunApp(paxosd.App{
		Handle: func(value string, _ paxosd.AppRequest) (string, error) { return value, nil },
		Save:   paxosd.WithDigest(save, digest),
		Load:   func(string) error { return nil },
	})
}`,
  rust: `
use std::{env, fs};
use paxosd::{App, run_app};

fn main() {
    let app = App::new((), |(), value, _| Ok(value.to_owned()))
        .digest(|path| Ok(fs::read_to_string(path)? + &fs::read_to_string(path.with_extension("more"))?));
    run_app(if env::var("SAVE").unwrap() == "background" {
        app.saves_in_background(|(), path| { let path = path.to_owned(); Ok(move || fs::write(path, "saved")) }, |(), _| Ok(()))
    } else {
        app.saves(|(), path| fs::write(path, "saved"), |(), _| Ok(()))
    })
}`,
  java: `
import java.nio.file.*;
import paxosd.*;

public class Digests {
  public static void main(String[] args) {
    Application app = Application.of((value, request) -> value)
        .textDigest(file -> Files.readString(file) + Files.readString(Path.of(file + ".more")));
    if (System.getenv("SAVE").equals("background")) {
      app.keepsStateInBackground(file -> () -> Files.writeString(file, "saved"), file -> {});
    } else {
      app.keepsState(file -> Files.writeString(file, "saved"), file -> {});
    }
    app.run(args);
  }
}`,
};

/** Longer than the digest that a node accepts, and not ASCII. */
const MORE = 'é\n'.repeat(1000);
const DIGEST = hash('sha256', `saved${MORE}`);

describeInlineApps('an application with a digest', SOURCES, (start, name) => {
  const directory = useTempDirectory();
  let node: FakeNode;
  let app: RunningProgram;
  let connection: FakeConnection;

  afterEach(() => node.stop());

  /** Starts the application, and returns a path for its snapshot. */
  async function connect(mode: string): Promise<string> {
    node = await FakeNode.start();
    app = start(node.port, { SAVE: mode });
    connection = await node.accept();
    expect(await connection.receive()).to.include({ type: 11 });
    expect(await connection.receive()).to.include({ type: 13, saves: true });
    return join(directory(), mode);
  }

  function exchange(fields: object): Promise<unknown> {
    connection.send({ type: 12, entry: 4, ...fields });
    return connection.receive();
  }

  for (const mode of name === 'shell' ? ['blocking'] : ['blocking', 'background']) {
    it(`sends its hash after a ${mode} save, and only if both succeed`, async () => {
      const save = await connect(mode);
      await writeFile(save, 'loaded');
      await writeFile(`${save}.more`, MORE);
      expect(await exchange({ load: save })).to.eql({ type: 14, entry: 4, load: save });
      expect(await exchange({ save })).to.eql({ type: 14, entry: 4, save, digest: DIGEST });

      const failure = await exchange({ save: join(`${save}-missing`, 'file') });
      expect(failure).to.have.all.keys('type', 'entry', 'save', 'value');

      const other = `${save}-other`;
      expect(await exchange({ save: other })).to.eql({ type: 14, entry: 4, save: other });
      expect(await readFile(other, 'utf8')).to.equal('saved');
      connection.drop();
      const { stderr } = await app.ended();
      expect(stderr.match(/cannot compute the digest of [^:]+/g)).to.eql([
        `cannot compute the digest of ${other}`,
      ]);
    });
  }

  if (name === 'shell') return;

  it('serves while it computes the digest of a background save', async () => {
    const save = await connect('background');
    // Opening a FIFO blocks until the digest reads it, and the digest then waits until it is closed.
    execFileSync('mkfifo', [`${save}.more`]);
    connection.send({ type: 12, entry: 4, save });
    {
      await using more = await open(`${save}.more`, 'w');
      expect(await exchange({ request: { id: 1, no: 1 }, value: 'x' })).to.include({ value: 'x' });
      await more.writeFile(MORE);
    }
    expect(await connection.receive()).to.eql({ type: 14, entry: 4, save, digest: DIGEST });
  });
});

describeWithReleases('an application with a digest on release 1.1.0', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const cluster = useClusters();
  const directory = useTempDirectory();

  it('saves snapshots, because the node ignores the field', async () => {
    const script = join(directory(), 'app.mjs');
    await writeFile(
      script,
      `import { writeFileSync } from 'node:fs';
      import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
      let digests = 0;
      const state = { save: (path) => writeFileSync(path, 'saved'), load() {}, digest: () => \`\${++digests}\` };
      runApp(() => \`\${digests}\`, { state });`,
    );
    const all = await cluster({ nodes: 0, app: `${process.execPath} ${script}` });
    const node = await all.another();
    node.script = await releasedScript('1.1.0');
    await initializeWithRelease([node], SEGMENT_BYTES);
    await node.start();
    await all.client().request('first');
    const { version } = await node.until('a snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
    expect(version).to.equal('1.1.0');
    expect(Number((await all.client().request('digests')).value)).to.be.above(0);
  });
});
