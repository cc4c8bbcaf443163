import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { chmod, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { newKeyLine, readKeyLine } from '../../src/keys/cluster-key.js';
import { beginRotation, finishRotation, makeKeyFile, readKeyring, revoke } from '../../src/keys/key-file.js';
import { parseKeyring } from '../../src/keys/keyring.js';
import { withoutSecrets } from '../../src/common/secrets.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { textVariants, utf16Variants } from '../support/text-variants.js';

/** A fixed key. Its derived keys must never change, or nodes of different releases could not communicate. */
const KNOWN = 'pxk1.66687aad.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA';

describe('keys, the key file', () => {
  const directory = useTempDirectory();
  let path = '';
  beforeEach(() => {
    path = join(directory(), 'cluster.key');
  });

  async function refusal(act: Promise<unknown>): Promise<string> {
    const error: unknown = await act.then(
      () => undefined,
      (reason: unknown) => reason,
    );
    expect(error).to.have.property('name', 'KeyFileError');
    const { message } = error as Error;
    expect(message).to.equal(withoutSecrets(message));
    return message;
  }

  const write = (text: string, mode = 0o600): Promise<void> => writeFile(path, text, { mode });
  const modeOf = async (): Promise<number> => (await stat(path)).mode & 0o777;

  it('derives the same subkeys from a fixed key in every release', () => {
    const key = readKeyLine(KNOWN)!;
    expect(key.name).to.equal('66687aad');
    expect(key.peers.export().toString('hex')).to.equal(
      '5bb05255dca5d54cdeb0da0e3758a330f8f7b3f60b18bd997626e43722de44c2',
    );
    expect(key.tokens.export().toString('hex')).to.equal(
      '36de0d2bda4f580b4dd235d1cf1749d03d24277da630b836b586d9d36b62e9d5',
    );
    expect(key.authority.export({ format: 'jwk' }).d).to.equal('SBb1sRQOXLG0lCPnJAThLDEbWeQNG6vf5xGraqthxOs');
  });

  it('is created with mode 0600, and never overwrites an existing file', async () => {
    const made = await makeKeyFile(path);
    expect(await modeOf()).to.equal(0o600);
    expect((await readKeyring(path)).keys.map(({ name }) => name)).to.deep.equal([made.keys[0].name]);
    const text = await readFile(path, 'utf8');
    expect(await refusal(makeKeyFile(path))).to.include(`${path} already exists`);
    expect(await readFile(path, 'utf8')).to.equal(text);
    expect(await refusal(makeKeyFile(join(directory(), 'a', 'b')))).to.include('no such directory');
  });

  it('rejects a key with any character changed, removed or added', () => {
    const line = newKeyLine();
    for (const at of Array.from(line).keys()) {
      for (const other of ['A', 'B', '.', '']) {
        if (line[at] !== other) {
          expect(readKeyLine(line.slice(0, at) + other + line.slice(at + 1)), `${at}`).to.equal(undefined);
        }
      }
    }
    expect(readKeyLine(`${line}A`)).to.equal(undefined);
    expect(readKeyLine(line)).to.have.property('name', line.slice(5, 13));
  });

  it('accepts comments, revoked names and CRLF line endings', () => {
    const { keys, revoked } = parseKeyring(
      `# mine\r\n\r\n  ${KNOWN}\r\nrevoked billing\r\nrevoked shop-2`,
      path,
    );
    expect(keys).to.have.length(1);
    expect([...revoked]).to.deep.equal(['billing', 'shop-2']);
  });

  it('reports the number of an invalid line without its content', async () => {
    const wrong: Readonly<Record<string, string>> = {
      [KNOWN.slice(0, -1)]: 'line 2: the key is altered or truncated',
      [KNOWN]: 'line 2: duplicate key 66687aad',
      [`x${KNOWN}`]: 'line 2: expected a key or "revoked NAME"',
      'revoked a b': 'line 2: expected a key or',
      revoked: 'line 2: expected a key or',
    };
    for (const [line, text] of Object.entries(wrong)) {
      await write(`${KNOWN}\n${line}\n`);
      expect(await refusal(readKeyring(path))).to.include(`${path}, ${text}`);
    }
    await write('# nothing\n');
    expect(await refusal(readKeyring(path))).to.include('contains no key');
  });

  it('may be accessible to the group, but not to other users', async () => {
    await write(KNOWN);
    for (const mode of [0o400, 0o640, 0o660]) {
      await chmod(path, mode);
      expect((await readKeyring(path)).keys).to.have.length(1);
    }
    for (const mode of [0o644, 0o602, 0o601]) {
      await chmod(path, mode);
      expect(await refusal(readKeyring(path))).to.include(`run: chmod o= ${path}`);
    }
  });

  it('must be a regular file of limited size, or a link to one', async () => {
    await write(KNOWN);
    const link = join(directory(), 'link');
    await symlink(path, link);
    expect((await readKeyring(link)).keys).to.have.length(1);
    expect(await refusal(readKeyring(directory()))).to.equal(`${directory()} is not a file`);
    expect(await refusal(readKeyring(join(directory(), 'none')))).to.include(': no such file');
    const fifo = join(directory(), 'fifo');
    if (spawnSync('mkfifo', [fifo]).status === 0) {
      expect(await refusal(readKeyring(fifo))).to.include('is not a file');
    }
    await write('#'.repeat(70_000));
    expect(await refusal(readKeyring(path))).to.include('too large');
  });

  it('rejects a key that is passed instead of a file name', async () => {
    for (const act of [readKeyring, makeKeyFile]) {
      expect(await refusal(act(KNOWN))).to.include('pass the file name');
    }
    expect(await readdir(directory())).to.deep.equal([]);
  });

  it('applies all of several concurrent changes', async () => {
    await makeKeyFile(path);
    const names = ['a', 'b', 'c', 'd', 'e'];
    await Promise.all([beginRotation(path), ...names.map((name) => revoke(path, name))]);
    const { keys, revoked } = await readKeyring(path);
    expect(keys).to.have.lengthOf(2);
    expect([...revoked].toSorted()).to.deep.equal(names);
    expect(await readdir(directory())).to.deep.equal(['cluster.key']);
  });

  it('rotates the key in two steps, and preserves comments, revocations and mode', async () => {
    await write(`# ours\n${KNOWN}\nrevoked billing\n`, 0o640);
    expect(await refusal(finishRotation(path))).to.include('only one key');
    const both = await beginRotation(path);
    expect(both.keys.map(({ name }) => name))
      .to.have.length(2)
      .and.property('1', '66687aad');
    expect(await modeOf()).to.equal(0o640);
    expect(await refusal(beginRotation(path))).to.include(`paxosd key rotate ${path} --finish`);
    const { keys, revoked } = await finishRotation(path);
    expect(keys.map(({ name }) => name)).to.deep.equal([both.keys[0].name]);
    expect([...revoked]).to.deep.equal(['billing']);
    expect(await readFile(path, 'utf8')).to.match(/^pxk1[^\n]+\n# ours\nrevoked billing\n$/);
    expect(await readdir(directory())).to.deep.equal(['cluster.key']);
  });

  it('is read and edited with any line endings, trailing whitespace and a byte-order mark', async () => {
    for (const [name, variant] of Object.entries(textVariants(`# mine\n${KNOWN}\nrevoked billing\n`))) {
      await write(variant);
      const { keys, revoked } = await readKeyring(path);
      expect([keys[0].name, ...revoked], name).to.deep.equal(['66687aad', 'billing']);
      await beginRotation(path);
      await revoke(path, 'shop');
      const edited = await readKeyring(path);
      expect([edited.keys[1]?.name, ...edited.revoked], name).to.deep.equal(['66687aad', 'billing', 'shop']);
    }
  });

  it('is rejected in UTF-16, with the cause and the remedy', async () => {
    for (const [name, variant] of Object.entries(utf16Variants(`${KNOWN}\n`))) {
      await writeFile(path, variant, { mode: 0o600 });
      expect(await refusal(readKeyring(path)), name).to.include(
        `${path} is not UTF-8 text; save it as UTF-8`,
      );
    }
  });
});

describe('keys, secrets', () => {
  it('redacts keys and tokens from a text and leaves the rest unchanged', () => {
    const token = 'pxt1.write.billing.0.4f1c2a9e.q83vEjRWeJCrze8SNFZ4kA';
    expect(withoutSecrets(`"${KNOWN}" and {"token":"${token}"}, pxk1 too`)).to.equal(
      '"pxk1.…" and {"token":"pxt1.…"}, pxk1 too',
    );
  });
});
