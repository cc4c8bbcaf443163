import { PASSWORD, unpackSource, type RealProgram } from './program.js';

/** Longer than a failover. */
const CONNECTION_TIMEOUT_MS = 60_000;

/** The prefixes of Socket.IO's packets, and the character between the packets of one response. */
const PACKET = { open: '0', close: '1', connect: '40', event: '42', ack: '43', separator: '\u001E' };

/** Emits an event, which must succeed, and resolves to its acknowledgement. */
type Emit = <T>(event: string, ...parameters: unknown[]) => Promise<T>;

/**
 * Runs `use` with a new Socket.IO connection over long polling. The server keeps connections in memory, so a failover
 * makes this reject. The connection is too short to need the responses to pings.
 */
async function withConnection<T>(url: string, use: (emit: Emit) => Promise<T>): Promise<T> {
  const signal = AbortSignal.timeout(CONNECTION_TIMEOUT_MS);
  const endpoint = new URL('/socket.io/?EIO=4&transport=polling', url);
  let last_id = 0;

  async function exchange(method: 'GET' | 'POST', body: string | null = null): Promise<string> {
    const response = await fetch(endpoint, { method, body, signal });
    const text = await response.text();
    if (!response.ok) throw new Error(`${endpoint.href} responded with ${response.status}: ${text}`);
    return text;
  }

  /** Discards packets until one starts with `prefix`, and resolves to the rest of that one. */
  async function receive(prefix: string): Promise<string> {
    for (;;) {
      const packets = (await exchange('GET')).split(PACKET.separator);
      const packet = packets.find((each) => each.startsWith(prefix));
      if (packet !== undefined) return packet.slice(prefix.length);
    }
  }

  async function emit<Result>(event: string, ...parameters: unknown[]): Promise<Result> {
    const id = ++last_id;
    await exchange('POST', `${PACKET.event}${id}${JSON.stringify([event, ...parameters])}`);
    const [result] = JSON.parse(await receive(`${PACKET.ack}${id}`)) as [
      Result & { ok: boolean; msg?: string },
    ];
    if (!result.ok) throw new Error(`${event} failed at ${url}: ${result.msg}`);
    return result;
  }

  const { sid } = JSON.parse(await receive(PACKET.open)) as { sid: string };
  endpoint.searchParams.set('sid', sid);
  try {
    await exchange('POST', PACKET.connect);
    // The server ignores earlier events, because it has not yet registered their handlers.
    await receive(`${PACKET.event}["loginRequired"]`);
    return await use(emit);
  } finally {
    // A failure to close does not undo an acknowledged write.
    await exchange('POST', PACKET.close).catch(() => {});
  }
}

/** Emits one event as the user. Unlike a login with the password, a login with the token has no rate limit. */
function emitAsUser<T>(url: string, token: string, event: string, ...parameters: unknown[]): Promise<T> {
  return withConnection(url, async (emit) => {
    await emit('loginByToken', token);
    return emit<T>(event, ...parameters);
  });
}

/**
 * A build with a placeholder for the web interface. As in the official image, it runs as root below dumb-init, and
 * starts and stops the daemon nscd with sudo. Each write is a tag.
 */
const uptime_kuma: RealProgram<string> = {
  repository: 'uptime-kuma',
  base: 'minimal',
  install: `need node
    ${unpackSource('uptime-kuma', '2.5.3')}
    npm ci --prefix source --omit dev --ignore-scripts --no-audit --no-fund
    # conda-forge has uv.h outside the headers of Node.js. SQLite compiles much faster without optimization.
    CFLAGS=-O0 CXXFLAGS="-O0 -idirafter $cache/node/include" \\
      npm rebuild --prefix source --build-from-source --nodedir="$cache/node" @louislam/sqlite3

    mkdir -p app/{data,dist,src} opt/node
    mv source/{db,extra,node_modules,package.json,server} app && mv source/src/util.js app/src && rm -r source
    echo '<!doctype html><title>Uptime Kuma</title>' >app/dist/index.html
    cp -a "$cache"/node/{bin,lib,ssl} opt/node
    unpack_debs . dumb-init nscd sudo

    rm -rf lib usr/share opt/node/bin/{corepack,npm,npx} opt/node/lib/node_modules
    cd app/node_modules
    rm -r @azure/*/dist/{browser,esm,react-native} @louislam/sqlite3/{build*,deps,src} @types node-gyp
    find . -type f \\( -name '*.map' -o -name '*.md' -o -name '*.ts' -o -name '*.[cm]ts' \\) -delete`,
  files: {
    Containerfile: `FROM installed
      COPY sudoers /etc/
      COPY seed.js /app/
      RUN useradd --uid 1000 --create-home node && chown node: /app/data
      WORKDIR /app
      ENV PATH=/opt/node/bin:/usr/sbin:/usr/bin UPTIME_KUMA_IS_CONTAINER=1
      ENTRYPOINT ["/usr/bin/dumb-init", "--"]
      CMD ["node", "server/server.js"]`,
    // By default, sudo looks up the host name in DNS.
    sudoers: 'Defaults !fqdn\nroot ALL = ALL\n',
    'seed.js': `require('node:fs').copyFileSync('db/kuma.db', 'data/kuma.db');
      const { Database } = require('@louislam/sqlite3');
      new Database('data/kuma.db').run("INSERT INTO setting (key, value, type) VALUES ('checkUpdate', 'false', 'general')");`,
  },
  data: '/app/data',
  port: 3001,
  // During the first start, a temporary server for the migration responds to "/".
  health_url: '/api/entry-page',
  // Only a setting in the database turns off the update check. An existing kuma.db also selects SQLite.
  before_start: 'docker run --rm --volume notes:/app/data notes node seed.js',
  begin: (url) =>
    withConnection(url, async (emit) => {
      await emit('setup', 'ann', PASSWORD);
      const { token } = await emit<{ token: string }>('login', { username: 'ann', password: PASSWORD });
      return token;
    }),
  write: (url, name, token) => emitAsUser(url, token, 'addTag', { name, color: 'gray' }),
  async list(url, token) {
    const { tags } = await emitAsUser<{ tags: { name: string }[] }>(url, token, 'getTags');
    return tags.map(({ name }) => name);
  },
};

export default uptime_kuma;
