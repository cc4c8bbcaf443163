# Settings of the cluster that runs the program "notes". All machines use the same file, /etc/paxosd/notes.yaml.
# Each setting is a flag of "paxosd start"; "paxosd config template" lists them all.

# A node with an empty data directory finds its own address in this list, and joins through the others.
join: [10.0.0.1:7001, 10.0.0.2:7001, 10.0.0.3:7001]
key: /etc/paxosd/notes.key
data-dir: /var/lib/paxosd-notes
# Status page, metrics and health checks.
http: 0.0.0.0:8001

# The program listens on 127.0.0.1:8000. Clients connect to port 8090 of any machine.
run: python3 notes.py 8000 data/notes.db
# A SQLite database, or the directory with all data of the program.
keep: /srv/notes/data/
front: 0.0.0.0:8090=8000
# HTTP mode passes on client addresses, and holds requests during a switchover. For other protocols, use tcp
# and omit the next setting.
front-mode: http
# The load balancer, whose X-Forwarded-For header is trusted. Omit it if there is none.
front-trust: 10.0.0.9
