/** The Python clients across forks, copies, garbage collection and failures of their thread. */
import { expect } from 'chai';
import { FakeLeader } from './fake-leader.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, PYTHON } from './languages.js';
import { python } from './python-program.js';

/** uWSGI calls the C function, which runs none of Python's hooks. `PyDLL` holds the GIL during the call. */
const FORKS = { 'os.fork': 'os.fork', 'a fork without hooks': 'ctypes.PyDLL(None).fork' };

/** Each defines `client`, and `call`, which returns the result of one of its methods. */
const CLIENTS = {
  Client: 'client, call = Client(servers), lambda result: result',
  'AsyncClient with asyncio.run': 'client, call = AsyncClient(servers), asyncio.run',
  'AsyncClient with one event loop':
    'client, call = AsyncClient(servers), asyncio.new_event_loop().run_until_complete',
};

const HELPERS = `
import asyncio, copy, ctypes, pickle
def is_asleep(thread):
    "Reading the file releases the GIL, which would wake a thread that waits for it."
    with open("/proc/self/task/%d/stat" % thread.native_id) as file:
        return file.read().rpartition(") ")[2].startswith("S")
def others_are_idle():
    others = [thread for thread in threading.enumerate() if thread is not threading.current_thread()]
    return all(is_asleep(thread) for thread in others for _ in range(3))
def in_child(fork, work):
    # The I/O thread must not wait for the GIL during a fork without hooks, which does not reset the GIL.
    while fork is not os.fork and not others_are_idle():
        time.sleep(0.001)
    child = fork()
    if not child:
        work()
        os._exit(0)
    os.waitpid(child, 0)
def report(call):
    try:
        call()
    except RequestError as error:
        print(error.certainty, error.asked.no, str(error).split(";")[0])
def block_io_thread(client):
    "Blocks the thread, as a finalizer can, until the returned event is set."
    resume = threading.Event()
    client._threads.get().post(resume.wait)
    return resume
`;

const STALLED = "timeout: the client's I/O thread did not run within the timeout";

describe('the Python client and its process', () => {
  describeLanguage(PYTHON, () => {
    let leader: FakeLeader;
    let node: FakeNode;

    beforeEach(async () => {
      leader = await FakeLeader.start(0, 0);
      node = await FakeNode.start();
    });
    afterEach(() => Promise.all([leader.stop(), node.stop()]));

    async function expectLines(source: string, lines: string[], servers = leader.servers): Promise<void> {
      const end = await python(servers, HELPERS + source).ended();
      expect(end).to.deep.equal({ code: 0, stdout: `${lines.join('\n')}\n`, stderr: '' });
    }

    for (const [client_name, client] of Object.entries(CLIENTS)) {
      for (const [fork_name, fork] of Object.entries(FORKS)) {
        it(`${client_name} opens a session in each child after ${fork_name}`, async () => {
          await expectLines(
            `${client}
first = call(client.request("ticket"))
def buy():
    before = client.session
    answer = call(client.request("ticket"))
    print(before is None, answer.id == first.id, answer.entry)
in_child(${fork}, buy)
in_child(${fork}, buy)
buy()`,
            ['True False 1', 'True False 2', 'False True 3'],
          );
        });
      }

      it(`${client_name} retains the members for later calls and for a child`, async () => {
        const ended = expectLines(
          `${client}
print(call(client.request("one")).value)
in_child(os.fork, lambda: print(call(client.request("two")).value))
print(call(client.request("three")).value)`,
          ['a', 'answer to two', 'answer to three'],
          [`${node.port}`],
        );
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 7, no: 1 }, members: leader.servers.join(',') });
        await connection.receive();
        connection.send({ type: 8, request: { id: 7, no: 1 }, value: 'a' });
        connection.end();
        await connection.waitForClose().catch(() => undefined);
        await node.stop();
        await ended;
      });
    }

    it('cancels a pending request in a child that was forked without hooks', async () => {
      await expectLines(
        `
from concurrent.futures import CancelledError
client = Client(servers, beside_ms=float("inf"), greeting_ms=float("inf"))
future = client.submit("one")
def wait():
    try:
        future.result()
    except CancelledError:
        print("cancelled")
in_child(ctypes.PyDLL(None).fork, wait)
print(future.done())`,
        ['cancelled', 'False'],
        [`${node.port}`],
      );
    });

    it('shares one session with a shallow copy, and refuses other copies', async () => {
      await expectLines(
        `
client = Client(servers)
twin = copy.copy(client)
print([one.request("ticket").no for one in (client, twin, client)], threading.active_count())
for original in (client, AsyncClient(servers)):
    for duplicate in (copy.deepcopy, pickle.dumps):
        try:
            duplicate(original)
        except TypeError as error:
            print(str(error).split("; ")[1])`,
        [
          '[1, 2, 3] 2',
          ...Array<string>(4).fill('pass the servers and create a client in the other process'),
        ],
      );
    });

    it('pickles errors, sessions and responses', async () => {
      await expectLines(
        `
for kind in (DefiniteError, UnknownOutcomeError, ExecutedError):
    error = pickle.loads(pickle.dumps(kind("code", "a: b", Asked(1, 2, "v"))))
    print(type(error) is kind, error.code, error, error.asked)
print(*pickle.loads(pickle.dumps([Session(1, 2), Answer("v", 3, 1, 2)])))`,
        [
          ...Array<string>(3).fill("True code code: a: b Asked(id=1, no=2, value='v', entry=None)"),
          "Session(id=1, no=2) Answer(value='v', entry=3, id=1, no=2)",
        ],
      );
    });

    it('releases the threads and descriptors of an unreferenced client, after its requests', async () => {
      await expectLines(
        `
def descriptors():
    return len(os.listdir("/proc/self/fd"))
before = descriptors()
for _ in range(20):
    future = Client(servers).submit("one")
    future.add_done_callback(lambda _: None)
    future.result()
while threading.active_count() > 1:
    time.sleep(0.001)
print(descriptors() - before)
async def main():
    before = descriptors()
    for _ in range(20):
        await AsyncClient(servers).request("two")
    while descriptors() > before:
        await asyncio.sleep(0.001)
    print("released")
asyncio.run(main())`,
        ['0', 'released'],
      );
    });

    it('fails calls by their timeout while its thread is blocked, and never sends them later', async () => {
      await expectLines(
        `
client = Client(servers)
client.request("before")
resume = block_io_thread(client)
report(lambda: client.request("late", timeout_ms=10))
report(lambda: next(client.watch("late", timeout_ms=10)))
resume.set()
print(client.request("after").no)`,
        [`definite 0 ${STALLED}`, `definite 0 ${STALLED}`, '2'],
      );
      expect(leader.log).to.deep.equal(['before', 'after']);
    });

    it('reports the number of a request that was sent before its thread was blocked', async () => {
      await expectLines(
        `
client = Client(servers)
client.request("before")
thread = client._threads.get()
posted = block_io_thread(client)
future = client.submit("sent", timeout_ms=500)
block_io_thread(client)
posted.set()
report(future.result)`,
        [`unknown 2 ${STALLED}`],
      );
    });

    it('recovers if a signal handler raises while its thread starts', async () => {
      await expectLines(
        `
client = Client(servers, timeout_ms=2000)
start = threading.Thread.start
def interrupt(thread):
    threading.Thread.start = start
    raise KeyboardInterrupt
threading.Thread.start = interrupt
try:
    client.request("one")
except KeyboardInterrupt:
    print("interrupted")
print(client.request("two").value)`,
        ['interrupted', 'answer to two'],
      );
    });

    it('fails at once with the cause if its thread cannot start or exits, and then recovers', async () => {
      await expectLines(
        `
client = Client(servers, timeout_ms=float("inf"))
start = threading.Thread.start
def refuse(thread):
    raise RuntimeError("can't start new thread")
threading.Thread.start = refuse
report(lambda: client.request("one"))
report(lambda: next(client.watch("one")))
threading.Thread.start = start
resume = block_io_thread(client)
client._threads.get().post(sys.exit)
future = client.submit("two")
resume.set()
report(future.result)
print(client.request("three").value)`,
        [
          ...Array<string>(2).fill(
            "definite 0 closed: cannot start the client's I/O thread: can't start new thread",
          ),
          "definite 0 closed: the client's I/O thread failed: SystemExit()",
          'answer to three',
        ],
      );
    });
  });
});
