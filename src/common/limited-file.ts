/**
 * Reads the files that an operator names. Each has a size limit, so that a wrong path, such as that of a database or
 * a device, gets an error instead of exhausting the memory. A file may also be a pipe, which has no size in advance.
 */
import { closeSync, openSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { readFully, readFullySync } from './file-io.js';

/** Rejects if the file has more than `max_bytes`. That error does not contain the path. */
export async function readLimitedFile(path: string, max_bytes: number): Promise<Buffer> {
  const file = await open(path);
  try {
    const buffer = Buffer.alloc(max_bytes + 1);
    return withinLimit(buffer.subarray(0, await readFully(file.fd, buffer, null)), max_bytes);
  } finally {
    await file.close();
  }
}

/** Like `readLimitedFile`, on the main thread. */
export function readLimitedFileSync(path: string, max_bytes: number): Buffer {
  const fd = openSync(path, 'r');
  try {
    const buffer = Buffer.alloc(max_bytes + 1);
    return withinLimit(buffer.subarray(0, readFullySync(fd, buffer, null)), max_bytes);
  } finally {
    closeSync(fd);
  }
}

/** Like `readLimitedFile`, for a stream such as standard input. */
export async function readLimitedStream(stream: AsyncIterable<Buffer>, max_bytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > max_bytes) break;
  }
  return withinLimit(Buffer.concat(chunks), max_bytes);
}

function withinLimit(contents: Buffer, max_bytes: number): Buffer {
  if (contents.length <= max_bytes) return contents;
  throw new Error(`it is too large (the limit is ${max_bytes} bytes); check that it is the intended file`);
}
