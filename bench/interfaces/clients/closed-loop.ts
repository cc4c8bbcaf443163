/** Loads a cluster through the TypeScript client. `../libraries.ts` describes the input and the output. */
import { createInterface } from 'node:readline';
import { Client } from '../../../clients/typescript/client.js';

const client = new Client({ servers: process.argv[2] ?? '', credentials: '' });

for await (const line of createInterface({ input: process.stdin })) {
  const [in_flight, ms, kind, put = '', request = '', expected] = line.split('\t');
  await client.request(put);
  const start_ms = performance.now();
  let responses = 0;
  const loop = async (): Promise<void> => {
    do {
      const { value } = await (kind === 'read' ? client.read(request) : client.request(request));
      if (value !== expected) throw new Error(`unexpected response: ${value.slice(0, 300)}`);
      responses++;
    } while (performance.now() - start_ms < Number(ms));
  };
  await Promise.all(Array.from({ length: Number(in_flight) }, loop));
  process.stdout.write(`${responses}\t${(performance.now() - start_ms) / 1000}\n`);
}
client.close();
