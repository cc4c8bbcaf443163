import { PASSWORD, request, unpackSource, type RealProgram } from './program.js';

const TOKEN = 'made-up-token';
const headers = { authorization: `Token ${TOKEN}` };

const LIBRARIES =
  'beautifulsoup4 bleach bleach-allowlist django==6.0.* djangorestframework huey==2.* markdown mozilla-django-oidc requests supervisor waybackpy';

/**
 * As in the official image, each start migrates the database as root and changes the owner of all files. supervisord
 * then runs the background tasks as a daemon, next to uWSGI. Each write is a bookmark, whose page is not requested.
 */
const linkding: RealProgram<null> = {
  repository: 'linkding',
  base: 'minimal',
  install: `${unpackSource('linkding', 'v1.46.2')}
    mkdir etc opt && mv source etc/linkding
    # This uWSGI contains Python 3.13.11, and crashes with the modules of a later one.
    micromamba create --quiet --yes --override-channels --channel conda-forge --always-copy \\
      --prefix "$PWD/opt/python" --relocate-prefix /opt/python python=3.13.11 uwsgi=2.0.31
    set -f
    opt/python/bin/python -m pip install --quiet ${LIBRARIES}`,
  files: {
    Containerfile: `FROM installed
      COPY start.sh /
      WORKDIR /etc/linkding
      ENV PATH=/opt/python/bin:/usr/sbin:/usr/bin UWSGI_MAX_FD=4096
      CMD ["/start.sh"]`,
    'start.sh': `#!/bin/sh -e
      mkdir -p data/assets data/favicons data/previews
      for task in generate_secret_key migrate enable_wal create_initial_superuser migrate_tasks; do
        python manage.py $task
      done
      chown -R www-data: data
      python -m supervisor.supervisord -c supervisord-tasks.conf
      exec uwsgi --http :9090 uwsgi.ini`,
  },
  data: '/etc/linkding/data',
  port: 9090,
  health_url: '/health',
  environment: { LD_SUPERUSER_NAME: 'ann', LD_SUPERUSER_PASSWORD: PASSWORD },
  after_start: `docker exec --user www-data notes python manage.py shell --command \\
    "ApiToken.objects.create(key='${TOKEN}', name='test', user=User.objects.get())"`,
  begin: () => Promise.resolve(null),
  write: (url, title) =>
    request(`${url}/api/bookmarks/?disable_scraping`, {
      headers,
      json: { url: `http://localhost/${title}`, title },
    }),
  async list(url) {
    const { results } = await request<{ results: { title: string }[] }>(`${url}/api/bookmarks/?limit=10000`, {
      headers,
    });
    return results.map(({ title }) => title);
  },
};

export default linkding;
