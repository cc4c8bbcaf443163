x-node: &node
  image: notes-replicated
  environment:
    PAXOSD_KEEP: /data/ # the program's data
    PAXOSD_FRONT: 0.0.0.0:8090=8000 # clients use port 8090, the program listens on 8000
    PAXOSD_FRONT_MODE: http # omit this for other protocols
    PAXOSD_JOIN: notes-1:7001,notes-2:7001,notes-3:7001
    PAXOSD_AUTO_INIT: 'true'
    PAXOSD_LISTEN: 0.0.0.0:7001
    PAXOSD_HTTP: 0.0.0.0:8001
    PAXOSD_KEY: /run/secrets/key
    PAXOSD_DATA_DIR: /var/lib/paxosd/node
  secrets: [key]
  healthcheck:
    test: [CMD, /paxosd/busybox, wget, -Y, 'off', -qO-, 'http://127.0.0.1:8001/readyz']
    interval: 5s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 2m # a stopping primary switches over first

services:
  notes-1: { <<: *node, ports: ['8091:8090'], volumes: ['notes:/data', 'node-1:/var/lib/paxosd'] }
  notes-2: { <<: *node, ports: ['8092:8090'], volumes: ['notes-2:/data', 'node-2:/var/lib/paxosd'] }
  notes-3: { <<: *node, ports: ['8093:8090'], volumes: ['notes-3:/data', 'node-3:/var/lib/paxosd'] }

volumes: { notes: { external: true }, notes-2: {}, notes-3: {}, node-1: {}, node-2: {}, node-3: {} }

secrets:
  key: { file: cluster.key }
