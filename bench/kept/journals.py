"""Measures the writes of a SQLite program with a connection per request, and counts the full comparisons of its database."""
import argparse
import collections
import os
import random
import re
import shlex
import socket
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

WORKERS = 4
ROWS_PER_MB = 250
WARM_UP_WRITES = 100
TIMEOUT_S = 600


def serve(path: str, port: str, synchronous: str) -> None:
    listener = socket.create_server(('127.0.0.1', int(port)))
    for _ in range(WORKERS - 1):
        if os.fork() == 0:
            break
    while True:
        with suppress(ConnectionError), listener.accept()[0] as client:
            row = client.recv(100)
            if not row:
                continue
            with closing(sqlite3.connect(path, timeout=TIMEOUT_S)) as db, db:
                db.execute(f'pragma synchronous={synchronous}')
                db.execute('update items set visits = visits + 1 where id = ?', (int(row),))
                db.execute('insert into events values (randomblob(200))')
            client.sendall(b'ok')


def create(path: Path, options: argparse.Namespace) -> None:
    path.parent.mkdir()
    with closing(sqlite3.connect(path)) as db:
        db.executescript(f"""
            create table items(id integer primary key, visits, body); create table events(body);
            with recursive n(i) as (select 1 union all select i + 1 from n where i < {options.mb * ROWS_PER_MB})
            insert into items select i, 2, randomblob(3900) from n; pragma journal_mode={options.mode}""")


def write(options: argparse.Namespace) -> float:
    """Returns the latency in milliseconds."""
    start = time.monotonic()
    with socket.create_connection(('127.0.0.1', options.port + 10), TIMEOUT_S) as server:
        server.sendall(b'%d' % random.randint(1, options.mb * ROWS_PER_MB))
        if server.recv(2) != b'ok':
            raise ConnectionError('the program has not responded')
    return (time.monotonic() - start) * 1000


def await_program(cluster: subprocess.Popen[bytes], log: Path, options: argparse.Namespace) -> None:
    end = time.monotonic() + TIMEOUT_S
    while cluster.poll() is None and time.monotonic() < end:
        with suppress(ConnectionError):
            write(options)
            return
        time.sleep(1)
    sys.exit(f'the cluster has not started:\n{log.read_text()[-2000:]}')


def cpu_ms(pid: int) -> float:
    """The CPU time of a process and its descendants."""
    ticks = Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()[11:13]
    children = subprocess.run(['pgrep', '-P', str(pid)], capture_output=True, text=True, check=False).stdout.split()
    return sum(map(int, ticks)) * 1000 / os.sysconf('SC_CLK_TCK') + sum(cpu_ms(int(child)) for child in children)


def measure(cluster: subprocess.Popen[bytes], log: Path, options: argparse.Namespace, clients: int) -> None:
    logged, cpu_before, start = log.stat().st_size, cpu_ms(cluster.pid), time.monotonic()
    with ThreadPoolExecutor(clients) as pool:
        latencies = list(pool.map(write, [options] * options.writes))
    rate = options.writes / (time.monotonic() - start)
    cpu = (cpu_ms(cluster.pid) - cpu_before) / options.writes
    text = log.read_bytes()[logged:].decode()
    causes = collections.Counter(re.findall(r'comparing \S+ in full: ([^"\n]+)', text))
    print(f'{clients} clients: {rate:.0f} writes/s, median {statistics.median(latencies):.1f} ms, {cpu:.1f} ms of CPU time per write, '
          f'{sum(causes.values())} full comparisons for {options.writes} commits {dict(causes)}, load {os.getloadavg()[0]:.0f}', flush=True)
    if 'keep-missed' in text:
        sys.exit('verification has found a missed write')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--mb', type=int, default=30)
    parser.add_argument('--mode', choices=['delete', 'wal'], default='delete')
    parser.add_argument('--synchronous', choices=['full', 'normal', 'off'], default='full')
    parser.add_argument('--nodes', default='3')
    parser.add_argument('--clients', type=int, nargs='+', default=[1, 8])
    parser.add_argument('--writes', type=int, default=500)
    parser.add_argument('--port', type=int, default=17400, help='the first of 30 free ports')
    parser.add_argument('--paxosd', default=Path(__file__).parents[2] / 'dist/src/cli/paxosd.js')
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as top:
        path, log, port = Path(top, 'files/app.db'), Path(top, 'log'), options.port
        create(path, options)
        flags = {
            'nodes': options.nodes, 'base-port': port, 'http-base-port': port + 20, 'data-dir': f'{top}/nodes',
            'leader-timeout-ms': 5000, 'keep': f'{path.parent}/', 'front': f'{port + 10}={port + 29}',
            'run': shlex.join([sys.executable, __file__, 'serve', str(path), str(port + 29), options.synchronous]),
        }
        command = ['node', options.paxosd, 'cluster', *(f'--{name}={value}' for name, value in flags.items())]
        environment = {**os.environ, 'LOG_LEVEL': 'debug'}
        with log.open('w') as output, subprocess.Popen(command, stdout=output, stderr=output, env=environment) as cluster:
            try:
                await_program(cluster, log, options)
                for _ in range(WARM_UP_WRITES):
                    write(options)
                for clients in options.clients:
                    measure(cluster, log, options, clients)
            finally:
                cluster.terminate()


if sys.argv[1:2] == ['serve']:
    serve(*sys.argv[2:])
else:
    main()
