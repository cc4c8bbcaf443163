/**
 * The replica process, which a node runs as its application: `node main.js FOLDER`. It is a separate process
 * so that page writes never block the node.
 */
import { runApp, type AppHandler } from 'paxosd/client';
import { Replica } from './replica.js';

const [folder = ''] = process.argv.slice(2);
const copy = new Replica(folder);
const handle: AppHandler = (value, { id, entry }) => {
  const answer = copy.answer(value, id, entry);
  // The response is on the critical path; the page writes are not.
  setImmediate(() => copy.finish());
  return answer;
};
await runApp(handle, {
  first: copy.first,
  read: (value) => copy.read(value),
  state: { save: (path) => copy.save(path), load: (path) => copy.load(path) },
});
