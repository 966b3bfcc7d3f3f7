/** Goal: `down` and `uninstall` delete a machine's data only with --purge, and never what is mounted into it. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeEach, expect, it } from "vitest";
import { ROOT } from "../runner/files.ts";

const dir = mkdtempSync(join(tmpdir(), "machine-"));
afterAll(() => rmSync(dir, { recursive: true }));

const CLUSTER = "lib/trireme/local/cluster.json";
const MACHINE = "machine/host.json";
const OTHER = "other/file";
const ALL = [CLUSTER, MACHINE, OTHER];
const left = (): string[] => ALL.filter((file) => existsSync(join(dir, file)));

beforeEach(() => {
  const shape = { name: "local", driver: "loopback", index: 1, servers: 1, nodes: 0 };
  for (const file of ALL) {
    mkdirSync(join(dir, dirname(file), "disk"), { recursive: true });
    writeFileSync(join(dir, file), JSON.stringify(shape));
  }
});

/** Runs a command where it sees none of the real machine's settings, clusters, processes and links. */
function tri(args: string, prepare = ":"): { status: number | null; stderr: string } {
  // The mounts of a real cluster would stay in the table, though hidden. They are detached in this namespace only.
  const script = `findmnt -rno TARGET | grep ^/var/lib/trireme/ | tac | xargs -r umount --lazy --quiet || :
    mount --bind lib /var/lib
    for folder in /run /sys/fs/cgroup /etc; do mount -t tmpfs none $folder; done
    ${prepare}
    "$0" "$1" ${args}`;
  const command = ["sh", "-ec", script, process.execPath, join(ROOT, "services/cli/src/main.ts")];
  const { PATH, NODE_COMPILE_CACHE = join(dir, "cache") } = process.env;
  const options = { cwd: dir, env: { PATH, HOME: dir, NODE_COMPILE_CACHE }, encoding: "utf8" } as const;
  return spawnSync("unshare", ["--net", "--pid", "--kill-child", "--mount-proc", ...command], options);
}

function succeed(args: string, prepare?: string): void {
  const { status, stderr } = tri(args, prepare);
  expect(status, stderr).toBe(0);
}

it("down deletes a cluster only with --purge, without the folders that are mounted in it", () => {
  succeed("down");
  expect(left()).toEqual(ALL);
  succeed("down --purge --cluster local", "mount --bind other /var/lib/trireme/local/disk");
  expect(left()).toEqual([MACHINE, OTHER]);
});

it("down deletes nothing if a folder stays mounted", () => {
  const prepare = "mount --bind other /var/lib/trireme/local/disk; mount --bind /bin/false /bin/umount";
  const { stderr } = tri("down --purge", prepare);
  expect(left()).toEqual(ALL);
  expect(stderr).toContain("failed to unmount");
});

it.each([
  ["down --purge for a project", "down --purge -p shop", "require -f"],
  ["down --purge for another cluster", "down --purge --context other", "require -f"],
  ["uninstall without a confirmation", "uninstall --purge --data-dir machine", "not confirmed"],
  ["uninstall in a foreign folder", "uninstall --purge --yes --data-dir other", "no host.json"],
])("refuses %s", (_, args, message) => {
  expect(tri(args).stderr).toContain(message);
  expect(left()).toEqual(ALL);
});

it("down removes nothing from the current context if the local cluster may be meant", () => {
  const name = "trireme-shop";
  const clusters = [{ name, cluster: { server: "https://192.0.2.1:6443" } }];
  const config = { "current-context": name, contexts: [{ name, context: { cluster: name } }], clusters };
  writeFileSync(join(dir, "remote"), JSON.stringify(config));
  const { stderr } = tri("down --volumes -f shop.yaml", "export KUBECONFIG=remote");
  expect(stderr).toContain("may be in the local cluster or in trireme-shop at 192.0.2.1:6443");
  expect(tri("backup enable", "export KUBECONFIG=remote").stderr).toContain("the current context is elsewhere");
});

it("uninstall deletes data only with --purge, and not that of a mounted disk", () => {
  succeed("uninstall --yes --data-dir machine");
  expect(left()).toEqual(ALL);
  const purge = "uninstall --purge --yes --data-dir machine";
  const mount = "mount --bind other machine/disk";
  const [advice] = /umount [^`]+/.exec(tri(purge, mount).stderr) ?? [];
  expect(left()).toEqual([MACHINE, OTHER]);
  succeed(purge, `${mount}; ${advice}`);
  expect(left()).toEqual([OTHER]);
});
