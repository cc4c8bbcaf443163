# Three nodes with the example program on one host. docs/deploy.md describes the image and the first start.
x-node: &node
  image: notes
  init: true
  restart: unless-stopped
  # A stopping primary finishes its requests and switches over first.
  stop_grace_period: 2m
  configs: [{ source: notes, target: /etc/paxosd/notes.yaml }]
  secrets: [key]

services:
  notes-1: { <<: *node, ports: ['8091:8090'], volumes: ['notes-1:/data'] }
  notes-2: { <<: *node, ports: ['8092:8090'], volumes: ['notes-2:/data'] }
  notes-3: { <<: *node, ports: ['8093:8090'], volumes: ['notes-3:/data'] }

volumes: { notes-1: {}, notes-2: {}, notes-3: {} }

secrets:
  key: { file: cluster.key }

configs:
  notes:
    content: |
      join: [notes-1:7001, notes-2:7001, notes-3:7001]
      listen: 0.0.0.0:7001
      key: /run/secrets/key
      data-dir: /data/node
      http: 0.0.0.0:8001
      run: python3 /srv/notes/notes.py 8000 /data/files/notes.db
      keep: /data/files/
      front: 0.0.0.0:8090=8000
      front-mode: http
