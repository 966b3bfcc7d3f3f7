/** Checks the users of a machine's processes from outside, with /proc and util-linux. */
import { expect } from "vitest";

/** Runs a script as root on the machine, and returns its output. */
type Shell = (script: string) => Promise<string>;

const ROOT_PROCESSES = ["keeper", "supervisor", "monitor", "agent", "containerd"];
const NET_BIND_SERVICE = 1n << 10n;
const SYS_RESOURCE = 1n << 24n;
const ALLOWED: Readonly<Record<string, bigint>> = {
  store: SYS_RESOURCE,
  ...Object.fromEntries(["dns", "ingress", "relay", "udp-relay", "balancer"].map((name) => [name, NET_BIND_SERVICE])),
};

/** The keys, store files and sockets that a process may open, relative to the data directory. */
const OWN: Readonly<Record<string, RegExp>> = {
  control: /^(pki\/|admin\.kubeconfig$|jobs\/)/,
  store: /^(store\/|pki\/(store-server|peer)\.key$)/,
  nats: /^pki\/nats(-route)?\.key$/,
  dns: /^pki\/(dns\.key|nats-creds\/dns\.json)$/,
  ingress: /^ingress\//,
  relay: /^relay\//,
  "udp-relay": /^$/,
  balancer: /^pki\/balancer\.key$/,
};

/** Returns the fields of /proc/PID/status of all processes. */
async function readProcesses(sh: Shell): Promise<Record<string, string>[]> {
  // A process may exit meanwhile.
  const text = await sh("grep -shE '^(Name|Pid|PPid|Uid|Gid|Groups|Cap...|NoNewPrivs):' /proc/[0-9]*/status || true");
  return text.split(/^(?=Name:)/m).map((one) => Object.fromEntries(one.split("\n").map((line) => line.split(/:\s*/))));
}

/**
 * Checks each supervised process of a data directory, with its children: its user, its capabilities, and the secrets
 * that its user can open, inside its sandbox and outside. Returns the names of those that are not root.
 */
export async function expectLeastPrivilege(sh: Shell, dir: string): Promise<string[]> {
  const all = await readProcesses(sh);
  const pidFiles = [...(await sh(`cd ${dir}/run; grep -H pid *.pid`)).matchAll(/^([\w-]+)\.pid:\{"pid":(\d+)/gm)];
  const patterns = "pki/*.key pki/*/* store/wal/* admin.kubeconfig */*.sock */run/*.sock";
  const secrets = (await sh(`cd ${dir}; for f in ${patterns}; do [ ! -e $f ] || echo $f; done`)).trim().split("\n");
  const list = `for f in ${secrets.join(" ")}; do if [ -r ${dir}/$f ] || [ -w ${dir}/$f ]; then echo $f; fi; done`;
  const users = new Map<string, string>();
  for (const [, name = "", pid] of pidFiles.filter(([, one]) => !ROOT_PROCESSES.includes(one!))) {
    const user = all.find(({ Pid }) => Pid === pid)?.Uid?.split("\t")[0];
    // A proxy exits with its last port.
    if (user === undefined) continue;
    expect(["0", "65534", ...users.values()], `the user of ${name}`).not.toContain(user);
    users.set(name, user);
    const ids = [user, user, user, user].join("\t");
    for (const status of all.filter(({ Pid, PPid }) => Pid === pid || PPid === pid)) {
      expect(status, name).toMatchObject({ Uid: ids, Gid: ids, Groups: "", NoNewPrivs: "1" });
      for (const set of ["CapPrm", "CapBnd"])
        expect(BigInt(`0x${status[set]}`) & ~(ALLOWED[name] ?? 0n), name).toBe(0n);
    }
    const asUser = `setpriv --reuid=${user} --regid=${user} --clear-groups sh -c '${list}'`;
    expect(await sh(asUser), `${name}, outside its sandbox`).toBe("");
    const inside = (await sh(`nsenter --target=${pid} --mount ${asUser}`)).split("\n").filter(Boolean);
    expect(inside, name).toEqual(secrets.filter((file) => OWN[name]!.test(file)));
  }
  return [...users.keys()].toSorted();
}
