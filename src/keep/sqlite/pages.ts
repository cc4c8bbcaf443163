import { writeSync } from 'node:fs';

/** Writes all of `bytes`. A nearly full disk may cause a short write before it fails. */
export function writeAt(fd: number, offset: number, bytes: Buffer): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(fd, bytes, done, bytes.length - done, offset + done);
}
