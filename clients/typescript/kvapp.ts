#!/usr/bin/env node
/** The key-value application: `paxosd start … --app kvapp`. */
import { runApp } from './app.js';
import { KvStore } from './kv.js';
import { handleHelp } from './version.js';

const HELP = `Usage: kvapp -paxos_addr=ADDRESS -paxos_port=PORT

The key-value application of paxosd. A node runs it and passes its own address: paxosd start --data-dir DIR --app kvapp
PAXOS_ADDR and PAXOS_PORT can provide the address instead. kvclient puts and gets its keys.

Options:
  -V, --version  print the version
  -h, --help     print this help
`;

if (!handleHelp(HELP)) {
  const store = new KvStore();
  await runApp((value) => store.apply(value), { read: (value) => store.look(value), state: store });
}
