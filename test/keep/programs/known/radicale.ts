import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, basic, contentOf, fetched, make } from './support.js';

const HEADERS = basic('ann', 'secret');

const ADDRESS_BOOK = `<mkcol xmlns="DAV:"><set><prop><resourcetype>
<collection/><addressbook xmlns="urn:ietf:params:xml:ns:carddav"/>
</resourcetype></prop></set></mkcol>`;

const noteOf = (text: string): string => `NOTE:${contentOf(text).slice(0, 64)}`;

const radicale: TriedProgram = {
  name: 'Radicale',
  directory: DATA,
  run: (port) =>
    `${fetched('radicale/bin/radicale')} --config= --server-hosts=127.0.0.1:${port} ` +
    `--storage-filesystem-folder=${DATA} --auth-type=none --logging-level=warning`,
  begin: (url) => make(`${url}/ann/book/`, { method: 'MKCOL', headers: HEADERS, body: ADDRESS_BOOK }),
  write(url, text) {
    const lines = ['BEGIN:VCARD', 'VERSION:3.0', `UID:${text}`, `FN:${text}`, noteOf(text), 'END:VCARD', ''];
    return httpRequest(`${url}/ann/book/${text}.vcf`, {
      method: 'PUT',
      headers: HEADERS,
      body: lines.join('\r\n'),
    });
  },
  async verify(url, text) {
    const card = await httpRequest(`${url}/ann/book/${text}.vcf`, { headers: HEADERS });
    if (!card.includes(noteOf(text))) throw new Error(`the card has other contents: ${card}`);
  },
};

export default radicale;
