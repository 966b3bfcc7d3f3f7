/** A laptop in network and mount namespaces. Its only links lead to a closed namespace that plays the internet. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { killGroup, removeCgroup, removeEmptyCgroup } from "@trireme/machine";
import { createCa, issue } from "@trireme/pki";
import { helloImages } from "../../deploy/images/hello.ts";
import { packImages } from "../../deploy/images/image.ts";
import { type Finished, must, run } from "../e2e/process.ts";

/** All addresses are in the documentation networks of RFC 5737. */
export const LAPTOP_ADDRESS = "192.0.2.10";
export const ROUTER_ADDRESS = "192.0.2.1";
export const LAPTOP_VPN_ADDRESS = "203.0.113.10";
export const REGISTRY_ADDRESS = "198.51.100.43";
export const WEB_ADDRESS = "198.51.100.80";
const NAME_SERVER = "198.51.100.53";
const VPN_SERVER = "203.0.113.1";

/** Ports on the laptop's 127.0.0.1. */
export const PROXY_PORT = 3128;
export const LOOPBACK_PORT = 5432;

export const LOGIN = { username: "robot", password: "s3cret" } as const;
/** The user who invokes sudo. */
export const USER = { uid: 4321, home: "/var/lib/dev" } as const;
export const CLUSTER = "laptop";

const ROOT = join(import.meta.dirname, "../..");
const REGISTRY_NAMES = ["registry-1.docker.io", "auth.docker.io", "registry.example"];
const COMMAND_MS = 280_000;

const DNSMASQ =
  "dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file --no-resolv --no-hosts --bind-interfaces";

/** The counters show which packets arrive. */
const INTERNET = `
  ip link set lo up
  for address in ${NAME_SERVER} ${REGISTRY_ADDRESS} ${WEB_ADDRESS}; do ip addr add $address/32 dev lo; done
  ip addr add ${ROUTER_ADDRESS}/24 dev lan; ip link set lan up
  ip addr add ${VPN_SERVER}/24 dev vpn; ip link set vpn up
  nft -f - <<END
    table ip watch {
      counter received {}
      counter leaked {}
      chain prerouting {
        type filter hook prerouting priority raw
        iifname != "lo" counter name received
        ip daddr { 10.0.0.0/8, 172.16.0.0/12, 169.254.0.0/16 } counter name leaked
        iifname != "lo" ip saddr != { ${LAPTOP_ADDRESS}, ${LAPTOP_VPN_ADDRESS} } counter name leaked
      }
    }
END`;

/** The firewall is that of Docker and ufw. The VPN has a routing table of its own, as with wg-quick. */
const NETWORK = `
  ip link set lo up
  ip addr add ${LAPTOP_ADDRESS}/24 dev eth0; ip link set eth0 up
  ip route add default via ${ROUTER_ADDRESS}
  ip addr add ${LAPTOP_VPN_ADDRESS}/32 dev vpn0; ip link set vpn0 up
  ip route add 203.0.113.0/24 dev vpn0 table 51820; ip rule add lookup 51820
  ip link add docker0 type bridge; ip addr add 172.30.0.1/23 dev docker0; ip link set docker0 up
  sysctl -q net.ipv4.ip_forward=0 net.ipv6.conf.all.disable_ipv6=1
  iptables -P FORWARD DROP
  iptables -P INPUT DROP
  iptables -A INPUT -i lo -j ACCEPT
  iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`;

/** Gives the laptop its own /run, /var/lib and /etc, with the resolv.conf of systemd-resolved. */
const filesScript = (dir: string): string => `
  mkdir ${dir}/etc ${dir}/work ${dir}/lib
  findmnt -rno TARGET | grep -E '^/(run|var/lib)/' | tac | xargs -r umount -lq || true
  mount -t tmpfs -o mode=755 tmpfs /run
  mount --bind ${dir}/lib /var/lib
  mount -t overlay -o lowerdir=/etc,upperdir=${dir}/etc,workdir=${dir}/work overlay /etc
  mkdir -p /run/systemd/resolve ${USER.home}
  echo 'nameserver 127.0.0.53' >/run/systemd/resolve/stub-resolv.conf
  echo 'nameserver ${NAME_SERVER}' >/run/systemd/resolve/resolv.conf
  ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
  echo 'dev:x:${USER.uid}:${USER.uid}::${USER.home}:/bin/sh' >>/etc/passwd
  cat ${dir}/ca.crt >>/etc/ssl/certs/ca-certificates.crt`;

export class Laptop {
  readonly #dir = mkdtempSync("/var/tmp/trireme-laptop-");
  readonly #processes: ChildProcess[] = [];
  /** Arguments of nsenter. */
  #laptop: readonly string[] | undefined;
  #internet: readonly string[] = [];

  async start(): Promise<void> {
    const dir = this.#dir;
    await writeServerFiles(dir);
    // Installs the checkout's libraries and runtime, which the laptop cannot download.
    await must(join(ROOT, "tri"), ["dev", "install", "containerd"], { timeoutMs: COMMAND_MS });
    const hold = "echo started; exec sleep infinity";
    const internet = await this.#spawn(["unshare", "--net", "sh", "-c", hold]);
    const laptop = await this.#spawn(["unshare", "--net", "--mount", "sh", "-ec", `${filesScript(dir)}\n${hold}`]);
    this.#internet = [`--target=${internet}`, "--net"];
    this.#laptop = [`--target=${laptop}`, "--net", "--mount", `--wdns=${dir}`];
    await this.ok(`
      ip link add eth0 type veth peer name lan netns ${internet}
      ip link add vpn0 type veth peer name vpn netns ${internet}
      ${NETWORK}`);
    await must("nsenter", [...this.#internet, "sh", "-ec", INTERNET]);
    const servers = [process.execPath, join(import.meta.dirname, "laptop-servers.ts")];
    const resolver = (options: string): string[] => ["sh", "-c", `exec ${DNSMASQ} --log-facility=- ${options} 2>&1`];
    const records = `--host-record=${REGISTRY_NAMES.join(",")},${REGISTRY_ADDRESS} --host-record=www.example,${WEB_ADDRESS}`;
    // Only the laptop's resolver has the names of the VPN.
    const stub = `--listen-address=127.0.0.53 --server=${NAME_SERVER} --host-record=wiki.corp,${VPN_SERVER} --local=/corp/`;
    await Promise.all([
      this.#spawn(["nsenter", ...this.#internet, ...servers, "internet", dir]),
      this.#spawn([
        "nsenter",
        ...this.#internet,
        ...resolver(`--listen-address=${NAME_SERVER} --local=/#/ ${records}`),
      ]),
      this.#spawn(["nsenter", ...this.#laptop, ...servers, "loopback", dir]),
      this.#spawn(["nsenter", ...this.#laptop, ...resolver(stub)]),
    ]);
  }

  /** Runs a script on the laptop, with the environment that sudo provides and `tri` on PATH. */
  run(script: string, input = ""): Promise<Finished> {
    if (this.#laptop === undefined) throw new Error("the laptop has not started");
    const env = [
      `PATH=${ROOT}:${USER.home}/bin:${process.env.PATH}`,
      `HOME=${this.#dir}`,
      `SUDO_UID=${USER.uid}`,
      `TRIREME_CLUSTER=${CLUSTER}`,
    ];
    const command = [...this.#laptop, "env", "-i", ...env, "bash", "--norc", "-ec", script];
    return run("nsenter", command, { input, timeoutMs: COMMAND_MS });
  }

  /** Returns the output of a script. Throws if it fails. */
  async ok(script: string, input = ""): Promise<string> {
    const { code, stdout, stderr } = await this.run(script, input);
    if (code !== 0) throw new Error(`${script}: exit ${code}\n${stdout}\n${stderr}`);
    return stdout;
  }

  /** Returns how many packets the internet has received, or how many of them had an address of a private network. */
  async packets(counter: "received" | "leaked"): Promise<number> {
    const listed = await must("nsenter", [...this.#internet, "nft", "list", "counter", "ip", "watch", counter]);
    return Number(/packets (\d+)/.exec(listed)![1]);
  }

  /** Removes the laptop, and the cluster that a failed test has left on it. */
  async stop(): Promise<void> {
    await killGroup(`/trireme/${CLUSTER}`);
    const running = this.#processes.filter((child) => child.kill("SIGKILL"));
    await Promise.all(running.map((child) => once(child, "exit")));
    removeCgroup(`/trireme/${CLUSTER}`);
    removeEmptyCgroup("/trireme");
    await must("rm", ["-rf", "--one-file-system", this.#dir]);
  }

  /** Starts a process and returns its pid once it has printed something. */
  #spawn(command: readonly string[]): Promise<number> {
    const child = spawn("setpriv", ["--pdeathsig", "KILL", ...command], { stdio: ["ignore", "pipe", "inherit"] });
    this.#processes.push(child);
    return new Promise((resolve, reject) => {
      child.stdout.on("data", () => resolve(child.pid!));
      child.on("exit", (code) => reject(new Error(`${command.join(" ")}: exit ${code}`)));
    });
  }
}

/** Writes the registry's certificate and image. */
async function writeServerFiles(dir: string): Promise<void> {
  chmodSync(dir, 0o755);
  const ca = await createCa("test internet");
  const { cert, key } = await issue({ ca, cn: "registry", sans: [...REGISTRY_NAMES, "proxied.example"], server: true });
  // Another configuration than that of the built-in image, so that the nodes do not have this one.
  const images = (await helloImages()).map((image) => ({
    ...image,
    config: { ...image.config, env: ["VERSION=pulled"] },
  }));
  const files = {
    "ca.crt": ca.cert,
    "tls.crt": cert,
    "tls.key": key,
    "image.tar": await packImages(images, process.arch),
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content);
  await must("tar", ["-xf", "image.tar"], { cwd: dir });
}
