/** The state of a machine, read with the programs that a bare Linux server has. */
import { DATA_DIR, type HostFile } from "@trireme/machine";
import type { Route } from "../../shared/addresses/ranges.ts";
import { TRUSTED_KEYS } from "../../shared/host/release.ts";

/** Holds the release from the start of its transfer until it is installed. */
export const STAGING_DIR = "/var/cache/trireme-release";
/** Empty from before the first start. Identifies the options of the last start that has completed. */
export const STARTED_FILE = `${DATA_DIR}/started-with`;
/** The checksum of the release file that was installed last. */
export const INSTALLED_FILE = `${DATA_DIR}/installed-from`;
/** Held by a script that changes the machine, which continues if its connection is lost. */
export const LOCK_FILE = "/run/trireme-cluster.lock";

export interface Listener {
  readonly address: string;
  readonly port: number;
  readonly program: string;
}

export interface Facts {
  readonly system: string;
  /** Debian's name of a supported architecture, or else the kernel's. */
  readonly arch: string;
  readonly hostname: string;
  readonly missingPrograms: readonly string[];
  readonly hasSystemd: boolean;
  readonly hasApt: boolean;
  readonly freeBytes: number;
  /** The minimum difference between its clock and the caller's. Positive if it is ahead. */
  readonly clockOffsetMs: number;
  /** The address and port at which sshd accepted the connection. */
  readonly sshAddress: string;
  readonly sshPort: number;
  readonly defaultAddress: string | undefined;
  /** IPv4 addresses with their prefix lengths. */
  readonly interfaces: readonly string[];
  readonly routes: readonly Route[];
  readonly listeners: readonly Listener[];
  /** Set if the machine denies connections by default. */
  readonly firewall: "ufw" | "firewalld" | "iptables" | undefined;
  /** The installed release. */
  readonly version: string | undefined;
  readonly installedAs: "deb" | "archive" | undefined;
  /** Content of {@link INSTALLED_FILE}. */
  readonly installedFrom: string | undefined;
  /** Content of {@link TRUSTED_KEYS}. */
  readonly trustedKeys: string | undefined;
  /** Whether a transfer or an installation has not completed. */
  readonly isStaging: boolean;
  readonly hasHostKey: boolean;
  readonly host: HostFile | undefined;
  /** Identifies the machine's cluster. */
  readonly caHash: string | undefined;
  readonly isRunning: boolean;
  /** Content of {@link STARTED_FILE}. */
  readonly startedWith: string | undefined;
}

/** Prints lines of `key=value`, and changes nothing. */
export const FACTS_SCRIPT = `set +e; exec 2>/dev/null
has() { command -v "$1" >/dev/null; }
echo "time=$(date +%s)"
[ ! -e ${LOCK_FILE} ] || flock -s -w 600 ${LOCK_FILE} true
echo "ssh=$1"
echo "uname=$(uname -s) $(uname -m) $(uname -n)"
for program in ip ss flock sha256sum tar gzip timeout bash; do has $program || echo "missing=$program"; done
[ -d /run/systemd/system ] && echo systemd=
has apt-get && echo apt=
dir=${DATA_DIR}; until [ -d $dir ]; do dir=$(dirname $dir); done
echo "disk=$(df -Pk $dir | tail -n 1)"
echo "route=$(ip -4 route get 203.0.113.1 | head -n 1)"
echo "routes=$(ip -4 -json route show table all)"
ip -o -4 address show scope global | sed s/^/interface=/
ss -Hltnp | sed s/^/listener=/
ufw status | grep -qx 'Status: active' && echo firewall=ufw
systemctl -q is-active firewalld && echo firewall=firewalld
iptables -w -S INPUT | grep -qE '^-(P INPUT|A INPUT -j) (DROP|REJECT)' && echo firewall=iptables
systemctl -q is-active trireme-server trireme-agent && echo running=
has tri && echo "version=$(tri version --client </dev/null)"
[ -e /usr/lib/trireme/release.json ] && echo kind=deb
[ -e /usr/local/lib/trireme/release.json ] && echo kind=archive
[ -e ${INSTALLED_FILE} ] && echo "installed=$(cat ${INSTALLED_FILE})"
[ -e ${TRUSTED_KEYS} ] && echo trusted= && sed s/^/trusted=/ ${TRUSTED_KEYS} && echo
[ -e ${STAGING_DIR} ] && echo staging=
[ -e ${STARTED_FILE} ] && echo "started=$(cat ${STARTED_FILE})"
[ -e ${DATA_DIR}/pki/host.key ] && echo key=
[ -e ${DATA_DIR}/host.json ] && echo "host=$(tr -d '\\n' <${DATA_DIR}/host.json)" && echo "ca=$(sha256sum <${DATA_DIR}/pki/ca.crt)"
exit 0`;

const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: "amd64", aarch64: "arm64" };

/** Parses the output of {@link FACTS_SCRIPT}, which ran between two times of the caller's clock. */
export function parseFacts(output: string, sentMs: number, receivedMs: number): Facts {
  const lines = output.split("\n");
  const all = (key: string): string[] =>
    lines.filter((line) => line.startsWith(`${key}=`)).map((line) => line.slice(key.length + 1));
  const one = (key: string): string | undefined => all(key)[0];
  const words = (key: string): string[] => (one(key) ?? "").split(/\s+/);
  const [system = "", machine = "", hostname = ""] = words("uname");
  const [, , sshAddress = "", sshPort = "22"] = words("ssh");
  const timeMs = Number(one("time")) * 1000;
  const host = one("host");
  return {
    system,
    arch: ARCHITECTURES[machine] ?? machine,
    hostname,
    missingPrograms: all("missing"),
    hasSystemd: one("systemd") !== undefined,
    hasApt: one("apt") !== undefined,
    freeBytes: Number(words("disk")[3]) * 1024,
    clockOffsetMs: timeMs - Math.min(Math.max(timeMs, sentMs), receivedMs),
    sshAddress,
    sshPort: Number(sshPort),
    defaultAddress: / src (\S+)/.exec(one("route") ?? "")?.[1],
    interfaces: all("interface").flatMap((line) => {
      // The prefix length of a point-to-point link follows the address of its peer.
      const [, address, length = "32"] = / inet ([\d.]+)(?:\/(\d+))?/.exec(line) ?? [];
      return address === undefined ? [] : [`${address}/${length}`];
    }),
    routes: JSON.parse(one("routes") || "[]") as Route[],
    listeners: all("listener").flatMap((line) => {
      const [, address, port] = /^(?:\S+\s+){3}(\S+?)(?:%\S+)?:(\d+)\s/.exec(line) ?? [];
      const program = /\(\("([^"]+)"/.exec(line)?.[1] ?? "another program";
      return address === undefined ? [] : [{ address, port: Number(port), program }];
    }),
    firewall: one("firewall") as Facts["firewall"],
    version: /^Client Version: v(\S+)/.exec(one("version") ?? "")?.[1],
    installedAs: one("kind") as Facts["installedAs"],
    installedFrom: one("installed"),
    trustedKeys: one("trusted") === undefined ? undefined : all("trusted").join("\n"),
    isStaging: one("staging") !== undefined,
    hasHostKey: one("key") !== undefined,
    host: host === undefined ? undefined : (JSON.parse(host) as HostFile),
    caHash: one("ca")?.split(" ")[0],
    isRunning: one("running") !== undefined,
    startedWith: one("started"),
  };
}
