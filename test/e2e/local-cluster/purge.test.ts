/**
 * Goal: `tri down --purge` leaves nothing behind. Method: a script that is independent of Trireme records the machine's
 * state before the first `up` and after the purge, and the two must match. Before purging, also check that no cluster
 * component hit an authorization failure during the suite.
 */
import { readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { CLUSTER, ROOT, ensureCluster, snapshotBefore, status, triOk } from "../cluster.ts";
import { must } from "../process.ts";

/**
 * Whether an authorization failure is expected. A removed node's processes are rejected until they stop. A node also
 * loses access to a deleted pod's Secrets before it sees the deletion, so a watch that restarts in between is rejected
 * once or twice. More rejections indicate a missing permission.
 */
function isExpected(line: string, times: number): boolean {
  if (line.includes("was removed from the cluster")) return true;
  return line.includes("no relationship found between node") && times <= 2;
}

describe("tri down --purge", () => {
  beforeAll(async () => {
    await ensureCluster();
  });

  it("runs after tests in which no component lacked a permission", async () => {
    const missingPermission =
      /User \\*"system:(?:serviceaccount:kube-system:|kube-|trireme-|dns:|node:)[^"]*" cannot [^\n]{0,300}/g;
    const lines: string[] = [];
    for (const { name } of [...(await status()).servers, ...(await status()).nodes]) {
      const dir = `/var/lib/trireme/${CLUSTER}/hosts/${name}/log`;
      for (const file of readdirSync(dir)) {
        const found = Map.groupBy(readFileSync(join(dir, file), "utf8").matchAll(missingPermission), ([line]) => line);
        for (const [line, { length }] of found) {
          if (!isExpected(line, length)) lines.push(`${name}/${file}: ${line} (${length} times)`);
        }
      }
    }
    expect(lines).toEqual([]);
  });

  it("leaves no process, mount, namespace, link, route, rule, sysctl, cgroup or file behind", async () => {
    const output = await triOk("down", "--purge");
    expect(output).toMatch(/stay/);
    const after = await must("bash", [join(ROOT, "test/e2e/machine-snapshot.sh")]);
    const before = snapshotBefore().split("\n");
    const now = after.split("\n");
    const changes = {
      added: now.filter((line) => !before.includes(line)),
      removed: before.filter((line) => !now.includes(line)),
    };
    // The summary of a run shows only the start of the message.
    expect(after, JSON.stringify(changes)).toBe(snapshotBefore());
    rmSync(`/tmp/trireme-${CLUSTER}-before.txt`, { force: true });
    rmSync(`/tmp/trireme-${CLUSTER}-kube-cache`, { recursive: true, force: true });
  });

  it("succeeds when run again", async () => {
    await triOk("down", "--purge");
  });
});
