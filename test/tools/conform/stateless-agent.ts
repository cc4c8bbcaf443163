/** An agent of the base protocol that persists nothing: `node stateless-agent.js HOST:PORT`. */
import { createServer } from 'node:net';
import '../../support/cluster-literal-peer.js';

const [host = '', port = ''] = (process.argv[2] ?? '').split(':');
createServer().listen(Number(port), host);
