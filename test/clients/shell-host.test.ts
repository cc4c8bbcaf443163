import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'chai';
import { Lock } from '../support/lock.js';
import { eventually } from '../support/process.js';
import { FakeLeader } from './fake-leader.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, SHELL } from './languages.js';
import { RunningProgram } from './programs.js';

const LIBRARY = 'source clients/shell/paxosd.sh';

/** Names that bash gives as it goes, and the one that the library's functions answer in. */
const OF_BASH = 'BASH_REMATCH|FUNCNAME|PIPESTATUS|REPLY';

/** Before the node that is played here would end the connection itself. */
const SOON_MS = 5_000;

/** The processes whose environment holds a text, which they have from whoever started them. */
function processesWith(text: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/environ`, 'latin1').includes(text);
    } catch {
      // It has ended, or is another user's.
      return false;
    }
  });
}

describe('a script that uses the shell’s client, and does other things, too', () => {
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

    it('keeps its variables: the library’s have names of their own', () =>
      expectLines(
        `before=$(bash --norc -c 'compgen -v')
        paxosd_open "$1" && paxosd_request one && paxosd_ask_again 7 1 two && paxosd_close
        { compgen -v; compgen -A function; } | grep -vxF "$before" | grep -vixE '_?paxosd_.*|before|${OF_BASH}'
        echo "$paxosd_answer"`,
        ['answer to two'],
      ));

    it('goes on with set -eu, and ends only where a request has failed', () =>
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
        `changed() {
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
        expect(await first.hear()).to.deep.equal({ ...watch, request: { no: 1, value: 'key' } });
        first.say({ ...result, entry: 5, value: 'old' });
        // The watch's connection has no session, and its results could be mistaken for the response.
        expect(await first.hear().catch(() => 'closed')).to.equal('closed');
        const session = await node.accept();
        expect(await session.hear()).to.include({ type: 11 });
        session.say({ type: 10, request: { id: 1, no: 1 } });
        expect(await session.hear()).to.deep.equal({ type: 7, request: { id: 1, no: 1, value: 'write' } });
        session.say({ type: 8, request: { id: 1, no: 1 }, entry: 5, value: 'written' });
        const second = await node.accept();
        expect(await second.hear()).to.deep.equal({ ...watch, request: { no: 1, value: 'key', entry: 5 } });
        second.say({ ...result, entry: 6, value: 'new' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'old\nnew\n', stderr: '' });
      } finally {
        program.kill();
        await node.stop();
      }
    });

    it('keeps its traps', () =>
      expectLines(
        `trap 'echo "the end: $?"' EXIT
        trap 'echo pipe' PIPE
        paxosd_open "$1"
        paxosd_request one
        kill -PIPE $$
        paxosd_close`,
        ['pipe', 'the end: 0'],
      ));

    it('has jobs in the background, which neither hold up the client nor wait for it', () =>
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
      it(`leaves no process behind when it ends by ${end}, with a key or without`, async () => {
        const lock = new Lock();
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

    it('keeps its traps as an application, and tells at which value it has ended', async () => {
      const node = await FakeNode.start();
      try {
        for (const [value, expected] of [
          ['go on', { code: 0, stdout: 'go on\nthe end: 0\n', stderr: '' }],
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
          for (let hellos = 0; hellos < 2; hellos++) await connection.hear();
          connection.say({ type: 12, request: { id: 1, no: 1 }, entry: 5, value });
          if (value === 'go on') await connection.hear();
          connection.end();
          expect(await program.ended()).to.deep.equal(expected);
        }
      } finally {
        await node.stop();
      }
    });
  });
});
