/**
 * The application that a node runs for a kept program: `node copy-program.js FOLDER`. It is a process of its own, so that writing pages never
 * holds up the node.
 */
import { runApp, type AppHandler } from 'paxosd/client';
import { Replica } from './replica.js';

const [folder = ''] = process.argv.slice(2);
const copy = new Replica(folder);
const handle: AppHandler = (value, { id, entry }) => {
  const answer = copy.answer(value, id, entry);
  // Somebody waits for the answer, and nobody for the rest.
  setImmediate(() => copy.finish());
  return answer;
};
await runApp(handle, {
  first: copy.first,
  read: (value) => copy.read(value),
  state: { save: (path) => copy.save(path), load: (path) => copy.load(path) },
});
