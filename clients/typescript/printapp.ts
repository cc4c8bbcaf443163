#!/usr/bin/env node
/** An application that prints every value and returns it as the response. */
import { runApp } from './app.js';
import { exit, print } from './output.js';
import { handleHelp } from './version.js';

const HELP = `Usage: printapp -paxos_addr=ADDRESS -paxos_port=PORT

Print every value of the log and return it as the response. A node runs it: paxosd start --data-dir DIR --app printapp

Options:
  -V, --version  print the version
  -h, --help     print this help
`;

if (!handleHelp(HELP)) {
  await runApp(async (value, { id, no, entry }) => {
    // Respond only after the line is flushed, however slow the reader is.
    const error = await print(
      process.stdout,
      `entry ${entry}, client ${id}, request ${no}: ${JSON.stringify(value)}\n`,
    );
    if (error === undefined) return value;
    process.stderr.write(`printapp: cannot print entry ${entry}: ${error.message}\n`);
    return exit(1);
  });
}
