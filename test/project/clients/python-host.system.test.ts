import { expect } from 'chai';
import { FakeLeader } from './fake-leader.js';
import { FakeNode } from './fake-node.js';
import { describeLanguage, PYTHON } from './languages.js';
import { python } from './python-program.js';

describe('the Python client in a host program', () => {
  describeLanguage(PYTHON, () => {
    let leader: FakeLeader;

    beforeEach(async () => {
      leader = await FakeLeader.start(0, 0);
    });
    afterEach(() => leader.stop());

    async function expectOutput(source: string, expected: string): Promise<void> {
      const end = await python(leader.servers, source).ended();
      expect(end).to.deep.equal({ code: 0, stdout: expected, stderr: '' });
    }

    it('keeps AppRequest a three-element tuple with additional attributes', async () => {
      await expectOutput(
        `
request = AppRequest(1, 2, entry=3)
id, no, entry = request
print(request, request == (id, no, entry), request.time_ms, request.called == "")
try:
    request.later("a", 5)
except RuntimeError as error:
    print(str(error).split(",")[0])`,
        'AppRequest(id=1, no=2, entry=3) True 0 True\n`later` and `call` require a `later` handler and are allowed only while a value is handled\n',
      );
    });

    it('lets an application print a value with a lone surrogate', async () => {
      const node = await FakeNode.start();
      try {
        const program = python(
          [],
          `
os.environ.update(PAXOS_ADDR="127.0.0.1", PAXOS_PORT="${node.port}")
run_app(lambda value, request: print(value) or value)`,
        );
        const connection = await node.accept();
        for (let i = 0; i < 2; i++) await connection.receive();
        connection.send({ type: 12, request: { id: 1, no: 1 }, entry: 1, value: 'a\ud800' });
        expect(await connection.receive()).to.deep.include({ value: 'a\ud800' });
        connection.drop();
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'a\\ud800\n', stderr: '' });
      } finally {
        await node.stop();
      }
    });

    it('serves the parent and the child of a fork in separate sessions', async () => {
      await expectOutput(
        `
client = Client(servers)
first = client.request("before")
child = os.fork()
name = "parent" if child else "child"
if child:
    os.waitpid(child, 0)
    name = "parent"
print(name, client.request("by " + name).value, client.session.id == first.id, flush=True)
client.close()
if not child:
    os._exit(0)`,
        'child answer to by child False\nparent answer to by parent True\n',
      );
    });

    it('delivers a response in flight during a fork to the parent, and cancels it in the child', async () => {
      const node = await FakeNode.start();
      try {
        const program = python(
          [`${node.port}`],
          `
from concurrent.futures import CancelledError
client = Client(servers)
answer = client.submit("one")
answer.add_done_callback(lambda future: print("done", flush=True))
while client.session is None or client.session.no == 1:
    time.sleep(0.001)
child = os.fork()
if not child:
    try:
        answer.result()
    except CancelledError:
        print("not here", flush=True)
    os._exit(0)
os.waitpid(child, 0)
client.submit("two")
print(answer.result().value, flush=True)
client.close()`,
        );
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 65_537, no: 1 } });
        await connection.receive();
        expect(await connection.receive()).to.deep.include({ request: { id: 65_537, no: 2, value: 'two' } });
        connection.send({ type: 8, request: { id: 65_537, no: 1 }, value: 'a' });
        await connection.waitForClose(); // This proves that the child has closed its copy of the socket.
        const { code, stdout, stderr } = await program.ended();
        expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
        expect(stdout.split('\n').sort()).to.deep.equal(['', 'a', 'done', 'not here']);
      } finally {
        await node.stop();
      }
    });

    it('allows a request and close in a completion callback', async () => {
      await expectOutput(
        `
client = Client(servers)
over = threading.Event()
def then(future):
    print(future.result().value, client.request("two").value)
    client.close()
    over.set()
client.submit("one").add_done_callback(then)
print(over.wait(5))`,
        'answer to one answer to two\nTrue\n',
      );
    });

    it('returns futures that asyncio can await and cancel', async () => {
      await expectOutput(
        `
import asyncio
async def main():
    with Client(servers, max_in_flight=1) as client:
        print((await asyncio.wrap_future(client.submit("one"))).value)
    with Client("127.0.0.1:1") as unreachable:
        future = unreachable.submit("two")
        try:
            await asyncio.wait_for(asyncio.wrap_future(future), 0.01)
        except asyncio.TimeoutError:
            print(future.cancelled())
asyncio.run(main())`,
        'answer to one\nTrue\n',
      );
    });

    it('works in any event loop and continues its session in the next one', async () => {
      await expectOutput(
        `
import asyncio
class Transport:
    "Of no class of asyncio, as those of other event loops."
    def __init__(self, inner):
        self.write, self.abort = inner.write, inner.abort
class Loop(asyncio.SelectorEventLoop):
    async def create_connection(self, factory, *words, **options):
        protocol = factory()
        made = protocol.connection_made
        protocol.connection_made = lambda inner: made(Transport(inner))
        return await super().create_connection(lambda: protocol, *words, **options)
client = AsyncClient(servers)
async def ask(value):
    answer = await client.request(value)
    print(answer.value, answer.no)
for new_loop in (Loop, asyncio.new_event_loop, Loop):
    loop = new_loop()
    loop.run_until_complete(ask("one"))
    loop.close()
async def last():
    await ask("two")
    await client.close()
asyncio.run(last())`,
        'answer to one 1\nanswer to one 2\nanswer to one 3\nanswer to two 4\n',
      );
    });

    it('frees the slot of a cancelled request immediately', async () => {
      const node = await FakeNode.start();
      try {
        const program = python(
          [`${node.port}`],
          `
client = Client(servers, max_in_flight=2)
slow = [client.submit("slow"), client.submit("slow")]
next = client.submit("next")
while client.session is None or client.session.no < 3:
    time.sleep(0.001)
print([future.cancel() for future in slow], next.result().value)
client.close()`,
        );
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 65_537, no: 1 } });
        for (let no = 1; no <= 3; no++) expect(await connection.receive()).to.deep.include({ type: 7 });
        connection.send({ type: 8, request: { id: 65_537, no: 3 }, value: 'a' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: '[True, True] a\n', stderr: '' });
      } finally {
        await node.stop();
      }
    });

    it('fails the requests of other threads when one thread closes it', async () => {
      await expectOutput(
        `
client = Client(servers)
ends = []
def ask():
    try:
        while True:
            client.request("one")
    except RequestError as error:
        ends.append(error.code)
threads = [threading.Thread(target=ask) for _ in range(8)]
for thread in threads:
    thread.start()
while len(ends) == 0 and client.session is None:
    time.sleep(0.001)
client.close()
for thread in threads:
    thread.join()
print(ends)`,
        `[${Array(8).fill("'closed'").join(', ')}]\n`,
      );
    });

    it('lets the program exit without closing it, or close it in a finalizer', async () => {
      await expectOutput(
        `
class Holder:
    def __init__(self):
        self.client = Client(servers)
    def __del__(self):
        self.client.close()
holder = Holder()
holder.myself = holder
print(holder.client.request("one").value)
Client(servers).submit("two").result()`,
        'answer to one\n',
      );
    });

    it('lets the program exit promptly while a DNS lookup hangs', async () => {
      const started_ms = performance.now();
      await expectOutput(
        `
import socket
ask = socket.getaddrinfo
def never(host, *rest, **options):
    if host == "db1.example" and not options.get("flags"):
        time.sleep(60)
    return ask(host, *rest, **options)
socket.getaddrinfo = never
with Client("db1.example:7001," + servers, beside_ms=20) as client:
    print(client.request("one").value)`,
        'answer to one\n',
      );
      expect(performance.now() - started_ms).to.be.below(30_000);
    });

    it('accepts infinite and very large timeouts', async () => {
      await expectOutput(
        `
for ms in (float("inf"), 2**31, 90 * 24 * 3600 * 1000):
    with Client(servers, timeout_ms=ms, greeting_ms=ms, silence_ms=ms, beside_ms=ms) as client:
        print(client.request("one", timeout_ms=ms).value)`,
        'answer to one\n'.repeat(3),
      );
    });

    it('AsyncClient runs concurrent requests without a thread and reports their errors', async () => {
      await expectOutput(
        `
import asyncio
async def main():
    async with AsyncClient(servers) as client:
        answers = await asyncio.gather(*(client.request(str(i)) for i in range(300)))
        print([answer.value for answer in answers] == ["answer to %d" % i for i in range(300)])
        print(answers[-1].no, client.session.no, threading.active_count())
        print((await client.ask_again(Asked(answers[0].id, answers[0].no, "0"))).entry == answers[0].entry)
    for ask in (client.request("late"), client.outcome(UnknownOutcomeError("timeout", "", Asked(1, 1, "late")))):
        try:
            await ask
        except RequestError as error:
            print(error.certainty, error.code)
    async with AsyncClient("127.0.0.1:1") as unreachable:
        for value, ms in (("alone", 50), ("é" * 200_000, 50)):
            try:
                await unreachable.request(value, timeout_ms=ms)
            except DefiniteError as error:
                print(error.code)
asyncio.run(main())`,
        'True\n300 301 1\nTrue\ndefinite closed\nunknown closed\nunreachable\nvalue-too-large\n',
      );
    });

    it('AsyncClient cancels the request of a cancelled task and frees its slot', async () => {
      const node = await FakeNode.start();
      try {
        const program = python(
          [`${node.port}`],
          `
import asyncio
async def main():
    async with AsyncClient(servers, max_in_flight=1) as client:
        slow = asyncio.ensure_future(client.request("slow"))
        next = asyncio.ensure_future(client.request("next"))
        while client.session is None or client.session.no < 2:
            await asyncio.sleep(0.001)
        slow.cancel()
        print((await next).value, slow.cancelled())
asyncio.run(main())`,
        );
        const connection = await node.accept();
        await connection.receive();
        connection.send({ type: 10, request: { id: 65_537, no: 1 } });
        for (let no = 1; no <= 2; no++) expect(await connection.receive()).to.deep.include({ type: 7 });
        connection.send({ type: 8, request: { id: 65_537, no: 2 }, value: 'a' });
        expect(await program.ended()).to.deep.equal({ code: 0, stdout: 'a True\n', stderr: '' });
      } finally {
        await node.stop();
      }
    });
  });
});
