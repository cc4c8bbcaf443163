import { PROJECT, PYTHON, type Language } from './languages.js';
import { RunningProgram } from './programs.js';

/**
 * The start of each program. It replaces `print`, which writes the newline separately, so that threads cannot
 * interleave.
 */
const PRELUDE = `import os, sys, threading, time, warnings
warnings.filterwarnings("ignore", ".*fork", DeprecationWarning)
from paxosd_client import *
servers = sys.argv[1]
def print(*words, flush=True):
    sys.stdout.write(" ".join(map(str, words)) + "\\n")
    sys.stdout.flush()
`;

/** Runs a Python program that uses a client; `servers` is set in it. */
export function python(servers: readonly string[], source: string): RunningProgram {
  const program = PRELUDE + source;
  const language: Language = { ...PYTHON, command: () => ['python3', '-B', '-c', program] };
  return new RunningProgram(language, 'driver', [servers.join(',')], {
    PYTHONPATH: `${PROJECT}clients/python`,
  });
}
