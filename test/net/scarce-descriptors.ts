import { NO_REQUEST } from '../../src/core/types/decree.js';
import { entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import { openClientListener } from '../../src/net/clients/client-listener.js';

/**
 * A server that a test starts with a low descriptor limit. Prints its port, then its connection count on each close.
 */

const listener = await openClientListener({
  address: { address: '127.0.0.1', port: '0' },
  onMessage: (connection, message) => {
    const value = 'value' in message ? message.value : '';
    connection.send({ type: MessageType.ClientResponse, request: NO_REQUEST, entry: entry(0), value });
  },
  onEnded: (connection) => connection.close(),
  onClosed: () => console.log(`${listener.connections} left`),
  onRefused: (code) => console.error(code),
  log: (level, code, text) => console.error(level, code, text),
});
console.log(listener.address.port);
