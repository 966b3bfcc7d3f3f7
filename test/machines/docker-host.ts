/** A machine with Debian's Docker engine, and a user without root. */
import { ROOT } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import type { TestMachine } from "./lab.ts";

export const BASE_IMAGE = "base:1";
export const SLOW = { timeoutMs: 900_000 };

/** Serves the machine's apt repository to builds. */
const MIRROR = `http.createServer(({ url }, response) =>
  fs.readFile("/srv/packages" + url, (error, data) => response.writeHead(error ? 404 : 200, { "content-length": data?.length ?? 0 }).end(data)),
).listen(3142)`;

/** The base image is the machine's own Debian with Node. As with Docker Desktop, the user cannot reach containers. */
const SETUP = `set -e
  chmod 755 /usr/local/bin/node
  apt-get update && apt-get install -y libatomic1
  cd /
  tar -cf /var/tmp/base.tar --exclude=usr/{lib/modules,share/doc,share/locale} --exclude=etc/resolv.conf \
    --transform='s,^etc/apt/sources.list$,etc/apt/unused,' bin etc lib* sbin usr var/{cache,lib/apt,lib/dpkg,log/apt,run} \
    --no-recursion root run tmp
  echo 'deb [trusted=yes] http://172.17.0.1:3142 ./' >/tmp/sources.list
  tar -rf /var/tmp/base.tar -C /tmp --transform='s,^,etc/apt/,' sources.list
  DEBIAN_FRONTEND=noninteractive apt-get install -y docker.io docker-cli
  docker import /var/tmp/base.tar ${BASE_IMAGE}
  systemd-run node -e '${MIRROR}'
  useradd --create-home --groups docker dev
  install -d -o dev /srv/projects
  iptables -A OUTPUT -m owner --uid-owner dev ! -o lo -j REJECT`;

export async function setUpDockerHost(machine: TestMachine): Promise<void> {
  await machine.put(process.execPath, "/usr/local/bin/node");
  await machine.ok(SETUP, SLOW);
  await eventually("the mirror listens", () => machine.ok("curl -fsI 127.0.0.1:3142/Packages"));
}

/** Returns a command that runs a script as the user, in the home folder and with the checkout's `tri` on PATH. */
export function asUser(script: string): string {
  const env = `HOME=/home/dev PATH=/home/dev/bin:${ROOT}:/usr/local/bin:/usr/bin TRIREME_BASE_IMAGE=${BASE_IMAGE}`;
  const quoted = `'${script.replaceAll("'", String.raw`'\''`)}'`;
  return `cd /home/dev && setpriv --reuid dev --regid dev --init-groups env -i ${env} bash --norc -ec ${quoted}`;
}
