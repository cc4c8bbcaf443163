/** Entry point for outbound calls to a URL. Loading the other commands would take longer than most calls. */
import { readService } from '../server/calls/service.js';
import { postTo } from './commands/post.js';
import { exitProcess } from './terminal/exit.js';
import { printed } from './terminal/print.js';

try {
  process.exitCode = await postTo(readService(process.argv.slice(2)));
  await printed();
} catch (error) {
  exitProcess(error);
}
