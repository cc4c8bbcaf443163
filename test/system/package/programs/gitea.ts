import { PASSWORD, request, type RealProgram } from './program.js';

const REPOSITORY = 'api/v1/repos/ann/notes';

const SETTINGS = `WORK_PATH = /data/gitea
[repository]
ROOT = /data/git/repositories
[server]
APP_DATA_PATH = /data/gitea
[database]
DB_TYPE = sqlite3
PATH = /data/gitea/gitea.db
[session]
PROVIDER = file
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false`;

/**
 * As in the official image, s6 runs Gitea as "git" and OpenSSH as root, so the files have two owners. The owner of a
 * directory is repaired only if it is wrong at the top. Each write is an issue and a Git branch.
 */
const gitea: RealProgram<Record<string, string>> = {
  install: `cp -a "$cache/minimal/." .
    apt_in "$PWD" s6 openssh-server
    micromamba create --quiet --yes --override-channels --channel conda-forge --always-copy \\
      --prefix "$PWD/opt/gitea" --relocate-prefix /opt/gitea gitea
    rm -rf var/{cache,lib}/apt {usr,opt/gitea}/share/{doc,locale,man} opt/gitea/include`,
  files: {
    Containerfile: `FROM installed
      RUN useradd --uid 1000 --home-dir /data/git git && mkdir -p /run/sshd
      COPY root /
      ENV PATH=/opt/gitea/bin:/usr/sbin:/usr/bin USER=git GITEA_CUSTOM=/data/gitea
      VOLUME /data
      ENTRYPOINT ["/entrypoint.sh"]
      CMD ["s6-svscan", "/etc/s6"]`,
    'root/entrypoint.sh': `#!/bin/sh -e
      mkdir -p /data/gitea/conf /data/gitea/log /data/git /data/ssh
      exec "$@"`,
    'root/etc/app.ini': SETTINGS,
    'root/etc/s6/gitea/run': `#!/bin/sh -e
      [ -e /data/gitea/conf/app.ini ] || install -o git /etc/app.ini /data/gitea/conf
      for top in /data/gitea /data/git; do [ "$(stat -c %U $top)" = git ] || chown -R git: $top; done
      HOME=/data/git exec s6-setuidgid git gitea web`,
    'root/etc/s6/gitea/finish': '#!/bin/sh\nexec s6-svscanctl -t /etc/s6',
    'root/etc/s6/openssh/run': `#!/bin/sh -e
      [ -e /data/ssh/key ] || ssh-keygen -q -t ed25519 -N '' -f /data/ssh/key
      exec /usr/sbin/sshd -D -e -h /data/ssh/key -p "\${SSH_LISTEN_PORT:-22}"`,
  },
  data: '/data',
  port: 3000,
  health_url: '/api/healthz',
  environment: { SSH_LISTEN_PORT: '2222' },
  after_start: `docker exec --user git notes gitea admin user create --username ann --password ${PASSWORD} \\
    --email ann@here.example --must-change-password=false`,
  async begin(url) {
    const { sha1 } = await request<{ sha1: string }>(`${url}/api/v1/users/ann/tokens`, {
      headers: { authorization: `Basic ${btoa(`ann:${PASSWORD}`)}` },
      json: { name: 'test', scopes: ['all'] },
    });
    const headers = { authorization: `token ${sha1}` };
    await request(`${url}/api/v1/user/repos`, { headers, json: { name: 'notes', auto_init: true } });
    return headers;
  },
  async write(url, title, headers) {
    await request(`${url}/${REPOSITORY}/issues`, { headers, json: { title } });
    await request(`${url}/${REPOSITORY}/branches`, { headers, json: { new_branch_name: title } });
  },
  async list(url, headers) {
    const refs = await request<{ ref: string }[]>(`${url}/${REPOSITORY}/git/refs`, { headers });
    const titles: string[] = [];
    for (let page = 1; ; page++) {
      const issues = await request<{ title: string }[]>(`${url}/${REPOSITORY}/issues?limit=50&page=${page}`, {
        headers,
      });
      if (issues.length === 0) break;
      titles.push(...issues.map(({ title }) => title));
    }
    return titles.filter((title) => refs.some(({ ref }) => ref === `refs/heads/${title}`));
  },
};

export default gitea;
