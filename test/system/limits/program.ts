/** The program behind the proxy: `node program.js PORT`. `/LENGTH` returns that many bytes, and other paths `ok`. */
import { createServer } from 'node:http';

/** Above the proxy's limit, so that a refusal is never the program's. */
const MAX_HEAD_BYTES = 1024 * 1024;

// In TCP mode, the program's idle timeout would close the clients' connections.
createServer({ maxHeaderSize: MAX_HEAD_BYTES, keepAliveTimeout: 0 }, (request, response) => {
  const length = Number(request.url?.slice(1));
  response.end(length > 0 ? Buffer.alloc(length, 'x') : 'ok');
}).listen(Number(process.argv[2]), '127.0.0.1');
