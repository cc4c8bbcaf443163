/** A service for `paxosd setup` that reports the conditions under which it was started. */
import { buildPackages, prepare, type Site, type System } from './systems.js';

export const DATA = '/var/lib/probe';
export const PROBE = '/usr/bin/python3 /opt/probe.py';
export const SETUP = `paxosd setup probe.service --join 10.0.0.1:7001,10.0.0.2:7001 --keep ${DATA} --yes`;

/** `GET /add` stores a row. While /etc/probe-fails exists, the program exits if a node has started it. */
const PROGRAM = `import http.server, json, os, sys
if os.path.exists("/etc/probe-fails") and "PAXOSD_KEPT" in os.environ:
    sys.exit("no licence for a cluster")
rows = open("${DATA}/rows", "ab", buffering=0)
def proc(name):
    return open("/proc/self/" + name, newline="").read()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/add":
            rows.write(b"x")
        status = dict(line.split(":", 1) for line in proc("status").splitlines())
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({
            "rows": os.path.getsize(rows.name),
            "arguments": proc("cmdline").split("\\0"),
            "variables": dict(one.split("=", 1) for one in proc("environ").split("\\0") if one),
            "directory": os.getcwd(),
            "identity": [status[name] for name in ("Uid", "Gid", "Groups", "CapEff", "NoNewPrivs")],
            "umask": status["Umask"],
            "limits": {line[:25].strip(): line[25:].split()[:2] for line in proc("limits").splitlines()},
        }).encode())
    def log_message(self, *_):
        pass
host, port = open("/etc/probe-address").read().split()
http.server.HTTPServer((host, int(port)), Handler).serve_forever()`;

export interface Conditions {
  readonly rows: number;
  readonly arguments: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly directory: string;
  readonly identity: readonly string[];
  readonly umask: string;
  readonly limits: Readonly<Record<string, readonly string[]>>;
}

export async function bootWithProbe(site: Site, number: number): Promise<System> {
  await prepare('services.img');
  await buildPackages();
  const system = await site.boot(number, 'services.img');
  await system.run(`dpkg --install /mnt/cache/packages/*.deb
    systemctl disable --now postgresql redis-server mosquitto
    useradd --system --user-group --home-dir /opt/home --create-home probe`);
  await system.write('/opt/probe.py', PROGRAM);
  return system;
}

/** Removes the probe's unit, its node and their data. */
export async function removeProbe(system: System): Promise<void> {
  await system.run(`systemctl disable --now paxosd@probe probe || systemctl disable --now paxosd@probe
    systemctl stop probe || true
    rm -rf /etc/paxosd /{etc,lib}/systemd/system/{paxosd@,}probe.service* /var/lib/paxosd-* ${DATA}{,.paxosd}
    rm -f /etc/probe-fails
    echo 127.0.0.1 8000 > /etc/probe-address
    systemctl daemon-reload
    systemctl reset-failed`);
}

/** Starts the probe from a unit in `directory` with these settings, and stores one row. */
export async function startProbe(
  system: System,
  settings: string,
  directory = '/etc/systemd/system',
): Promise<void> {
  const path = `${directory}/probe.service`;
  await system.write(path, `[Service]\n${settings}\n[Install]\nWantedBy=multi-user.target`);
  await system.run(`systemctl enable ${path}
    user=$(systemctl show --value --property User probe)
    install -d -o "\${user:-root}" ${DATA}
    systemctl start probe`);
  await system.until('curl --fail 127.0.0.1:8000/add');
}

export async function conditionsAt(system: System, address: string): Promise<Conditions> {
  await system.until(`curl --fail --max-time 10 ${address}`);
  return JSON.parse(await system.run(`curl --fail ${address}`)) as Conditions;
}
