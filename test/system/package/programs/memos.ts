import { PASSWORD, request, unpackSource, type RealProgram } from './program.js';

const ACCOUNT = { username: 'ann', password: PASSWORD };

/**
 * A build without the web interface. As in the official image, the entrypoint changes the owner of all files, and the
 * volume is the working directory. Each write is a memo.
 */
const memos: RealProgram<Record<string, string>> = {
  repository: 'memos',
  base: 'minimal',
  install: `${unpackSource('memos', 'v0.30.0')}
    CGO_ENABLED=0 nice -n 19 go -C source build -o ../memos \\
      -ldflags '-s -X github.com/usememos/memos/internal/version.Version=0.30.0' ./cmd/memos
    rm -r source`,
  files: {
    Containerfile: `FROM installed
      COPY entrypoint.sh /
      ENV MEMOS_PORT=5230
      WORKDIR /var/opt/memos
      VOLUME /var/opt/memos
      ENTRYPOINT ["/entrypoint.sh", "/memos"]`,
    'entrypoint.sh': `#!/bin/sh -e
      chown -R 10001:10001 /var/opt/memos
      exec setpriv --reuid 10001 --regid 10001 --clear-groups "$@"`,
  },
  data: '/var/opt/memos',
  port: 5230,
  health_url: '/healthz',
  async begin(url) {
    await request(`${url}/api/v1/users`, { json: ACCOUNT });
    const { accessToken } = await request<{ accessToken: string }>(`${url}/api/v1/auth/signin`, {
      json: { passwordCredentials: ACCOUNT },
    });
    // The token of a session expires after 15 minutes.
    const { token } = await request<{ token: string }>(`${url}/api/v1/users/ann/personalAccessTokens`, {
      headers: { authorization: `Bearer ${accessToken}` },
      json: { description: 'test' },
    });
    return { authorization: `Bearer ${token}` };
  },
  write: (url, content, headers) => request(`${url}/api/v1/memos`, { headers, json: { content } }),
  async list(url, headers) {
    const contents: string[] = [];
    let token = '';
    do {
      const page = await request<{ memos: { content: string }[]; nextPageToken: string }>(
        `${url}/api/v1/memos?pageSize=200&pageToken=${encodeURIComponent(token)}`,
        { headers },
      );
      contents.push(...page.memos.map(({ content }) => content));
      token = page.nextPageToken;
    } while (token !== '');
    return contents;
  },
};

export default memos;
