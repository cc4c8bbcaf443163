import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { TestCredentials } from '../../support/credentials.js';
import { eventually } from '../../support/process.js';
import { FakeLeader } from './fake-leader.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, SHELL } from './languages.js';
import { RunningProgram } from './programs.js';

const LIBRARY = 'source clients/shell/paxosd.sh';

/** Variables that Bash sets itself, and REPLY, in which the library's functions return values. */
const OF_BASH = 'BASH_REMATCH|FUNCNAME|PIPESTATUS|REPLY';

/** Expires before the mock node would close the connection itself. */
const SOON_MS = 5_000;

/** Returns the processes whose inherited environment contains `text`. */
function processesWith(text: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/environ`, 'latin1').includes(text);
    } catch {
      // The process has exited or belongs to another user.
      return false;
    }
  });
}

describe('the shell client in a host script', () => {
  describeLanguage(SHELL, () => {
    let leader: FakeLeader;

    beforeEach(async () => {
      leader = await FakeLeader.start(0, 0);
    });
    afterEach(() => leader.stop());

    const run = (script: string, ...args: readonly string[]): RunningProgram =>
      new RunningProgram(
        { ...SHELL, command: () => ['bash', '--norc', '-c', `${LIBRARY}\n${script}`] },
        'driver',
        ['script', ...args],
      );

    const expectLines = async (script: string, lines: readonly string[]): Promise<void> => {
      const { code, stdout, stderr } = await run(script, leader.servers.join(',')).ended();
      expect({ lines: stdout.trimEnd().split('\n'), stderr, code }).to.deep.equal({
        lines,
        stderr: '',
        code: 0,
      });
    };

    it('gives each subshell its own session, and leaves the connection of the script intact', async () => {
      await expectLines(
        `paxosd_open "$1" && paxosd_request ticket
        session=$paxosd_id relay=$PAXOSD_NODE_PID
        buy() { paxosd_request ticket && echo "$paxosd_entry $((paxosd_id == session))"; }
        echo "$(buy)"
        buy | cat
        buy &
        wait $!
        (paxosd_close)
        (paxosd_ask_again 7 1 other && buy)
        buy
        echo $((relay == PAXOSD_NODE_PID))`,
        ['1 0', '2 0', '3 0', '5 0', '6 1', '1'],
      );
    });

    it('defines only variables and functions with the paxosd_ prefix', () =>
      expectLines(
        `before=$(bash --norc -c 'compgen -v')
        paxosd_open "$1" && paxosd_request one && paxosd_ask_again 7 1 two && paxosd_close
        { compgen -v; compgen -A function; } | grep -vxF "$before" | grep -vixE '_?paxosd_.*|before|${OF_BASH}'
        echo "$paxosd_answer"`,
        ['answer to two'],
      ));

    for (const separators of ["$'\\n\\t'", ',', "''"]) {
      it(`connects to a host name and an IPv6 address with IFS=${separators} and failglob`, () =>
        expectLines(
          `IFS=${separators}
          shopt -s failglob
          getent() { printf '%s STREAM\\n' 127.0.0.1 127.0.0.2; }
          paxosd_open "localhost:\${1##*:},[::1]:\${1##*:}" && paxosd_request one
          printf '%s\\n' "$paxosd_answer" "\${_paxosd_others[@]%:*}"`,
          ['answer to one', '127.0.0.2'],
        ));
    }

    it("declares no local variable that could be one of the script's", () => {
      const sources = readdirSync('clients/shell/lib').map((name) => `clients/shell/lib/${name}`);
      const lines = sources.flatMap((path) => readFileSync(path, 'utf8').match(/^ *local .*/gm) ?? []);
      const names = lines.flatMap((line) => line.match(/(?<= )[a-z]\w*(?==| |$)/g) ?? []);
      expect(new Set(names)).to.deep.equal(new Set(['local']));
      return expectLines(
        `readonly host=a port=b text=c value=d status=e entry=f i=g name=h
        paxosd_open "$1" && paxosd_request 'a"b' && echo "$paxosd_answer"`,
        ['answer to a"b'],
      );
    });

    it('works with set -eu, which triggers only on a failed request', () =>
      expectLines(
        `set -eEu -o pipefail
        trap 'echo "failed: $paxosd_code"; exit 0' ERR
        paxosd_open "$1"
        paxosd_request one
        echo "$paxosd_answer"
        paxosd_quote $'a"\\n'
        paxosd_unquote "$REPLY"
        paxosd_ask_again 7 1 two
        paxosd_close
        paxosd_read three
        paxosd_close
        echo "$paxosd_answer"
        paxosd_open 1
        paxosd_timeout_ms=1
        paxosd_request four
        echo 'not reached'`,
        ['answer to one', 'answer to three', 'failed: unreachable'],
      ));

    it('resumes a watch immediately after a request in its callback', async () => {
      const node = await FakeNode.start();
      const program = run(
        `set -e
        changed() {
          echo "$paxosd_answer"
          [[ $paxosd_answer == old ]] || return 1
          value=other seen=99 last=new
          paxosd_request write
        }
        paxosd_open "$1"
        paxosd_watch key changed`,
        `${node.port}`,
      );
      const watch = { type: 7, read: true, watch: true };
      const result = { type: 8, request: { no: 1 }, read: true, watch: true };
      try {
        const first = await node.accept();
        expect(await first.receive()).to.deep.equal({ ...watch, request: { no: 1, value: 'key' } });
        first.send({ ...result, entry: 5, value: 'old' });
        // The watch's connection has no session, and its results could be mistaken for the response.
        expect(await first.receive().catch(() => 'closed')).to.equal('closed');
        const session = await node.accept();
        expect(await session.receive()).to.include({ type: 11 });
        session.send({ type: 10, request: { id: 1, no: 1 } });
        expect(await session.receive()).to.deep.equal({ type: 7, request: { id: 1, no: 1, value: 'write' } });
        session.send({ type: 8, request: { id: 1, no: 1 }, entry: 5, value: 'written' });
        const second = await node.accept();
        expect(await second.receive()).to.deep.equal({
          ...watch,
          request: { no: 1, value: 'key', entry: 5 },
        });
        second.send({ ...result, entry: 6, value: 'new' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'old\nnew\n', stderr: '' });
      } finally {
        program.kill();
        await node.stop();
      }
    });

    it('preserves the traps of the script', () =>
      expectLines(
        `trap 'echo "the end: $?"' EXIT
        trap 'echo pipe' PIPE
        paxosd_open "$1"
        paxosd_request one
        kill -PIPE $$
        paxosd_close`,
        ['pipe', 'the end: 0'],
      ));

    it("neither waits for the script's background jobs nor blocks its wait", () =>
      expectLines(
        `paxosd_open "$1"
        paxosd_request one
        sleep 30 >/dev/null 2>&1 & job=$!
        paxosd_close
        paxosd_request two
        kill $job
        wait
        echo "$paxosd_answer"`,
        ['answer to two'],
      ));

    for (const end of ['paxosd_close', 'exit', 'kill -9 $$']) {
      it(`leaves no process behind after ${end}, with or without a key`, async () => {
        const lock = new TestCredentials();
        const locked = await FakeLeader.start(0, 0, lock);
        try {
          for (const [{ servers }, file] of [
            [leader, ''],
            [locked, lock.file('write')],
          ] as const) {
            const mark = `OF_TEST=${servers.join(',')}`;
            const program = run(
              `set -eu
              export PAXOSD_CLIENT=${file} ${mark}
              paxosd_open "$1" && paxosd_request one && echo "$paxosd_answer"
              ${end}`,
              servers.join(','),
            );
            expect((await program.ended()).stdout).to.equal('answer to one\n');
            const left = (): string[] => processesWith(mark);
            await eventually('the end of all processes', () => left().length === 0 || undefined, {
              timeout_ms: SOON_MS,
              seen: left,
            });
          }
        } finally {
          await locked.stop();
          lock.remove();
        }
      });
    }

    it('preserves the traps of an application, and reports the entry at which it exited', async () => {
      const node = await FakeNode.start();
      try {
        for (const [value, expected] of [
          ['continue', { code: 0, stdout: 'continue\nthe end: 0\n', stderr: '' }],
          ['leave', { code: 7, stdout: 'the end: 7\n', stderr: 'the application exited at entry 5\n' }],
        ] as const) {
          const program = run(
            `trap 'echo "the end: $?"' EXIT
            handle() { [[ $1 != leave ]] || exit 7; echo "$1"; }
            paxosd_run_app handle -- "$@"`,
            `-paxos_port=${node.port}`,
            '-paxos_addr=127.0.0.1',
          );
          const connection = await node.accept();
          for (let hellos = 0; hellos < 2; hellos++) await connection.receive();
          connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 5, value });
          if (value === 'continue') await connection.receive();
          connection.end();
          expect(await program.ended()).to.deep.equal(expected);
        }
      } finally {
        await node.stop();
      }
    });
  });
});
