/**
 * Goal: code, database and uploads return together. Method: a dedicated cluster with `db` and `web` on different nodes.
 * The task `migrate` writes the schema of its version.
 */
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT, kubectlPath } from "../cluster.ts";
import { must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 11)}-whole`;
const TIMEOUT = { timeout: 400_000 };
const dir = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));

const sh = (script: string): Promise<string> =>
  must("bash", ["-ec", `exec 2>&1; ${script}`], {
    env: { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` },
    timeoutMs: TIMEOUT.timeout,
    cwd: dir,
  });
const write = (text: string) => sh(`for s in db web; do tri exec $s -- sh -c 'echo ${text} >/data/row'; done`);

async function holds(expected: string): Promise<void> {
  const read = () =>
    sh("tri exec db -- cat /data/schema /data/row; tri exec web -- sh -c 'cat /data/row; echo $VERSION'");
  const text = await within(120_000, "the services run", read);
  expect(text.trim().split("\n").join(" ")).toBe(expected);
}

function apply(version: string, names: string): Promise<string> {
  const base = { image: BUSYBOX_IMAGE, stop_grace_period: "0s" };
  const daemon = { ...base, command: "sleep 1d", deploy: { update_config: { monitor: "1s" } } };
  const services = {
    db: { ...daemon, volumes: ["rows:/data"] },
    migrate: { ...base, command: `sh -c 'echo ${version} >/data/schema'`, volumes: ["rows:/data"] },
    web: {
      ...daemon,
      environment: { VERSION: version },
      volumes: ["uploads:/data"],
      depends_on: { migrate: { condition: "service_completed_successfully" } },
    },
  };
  writeFileSync(
    join(dir, "compose.yaml"),
    JSON.stringify({ name: "shop", services, volumes: { rows: {}, uploads: {} } }),
  );
  return sh(`tri apply ${names}`);
}

beforeAll(async () => {
  const kubectl = `${await kubectlPath()} --kubeconfig $(tri kubeconfig)`;
  await sh(`tri up --servers 1 --nodes 2; ${kubectl} cordon node2`);
  await apply("v1", "db migrate");
  await sh(`${kubectl} uncordon node2; ${kubectl} cordon node1`);
  await apply("v1", "");
  await sh(`${kubectl} uncordon node1`);
  expect(await sh("tri volume ls")).toMatch(/rows +Bound +node1[^]*uploads +Bound +node2/);
  await write("first");
  await sh("mkdir repository; tri backup enable repository --schedule none");
}, TIMEOUT.timeout);

afterAll(() => sh(`tri down --purge; rm -r ${dir}`), TIMEOUT.timeout);

it("restores the volumes of both nodes, and one undo returns them", TIMEOUT, async () => {
  await write("second");
  await sh("tri backup restore --yes");
  await holds("v1 first first v1");
  await sh("tri undo --yes");
  await holds("v1 second second v1");
});

it("backs up before a migration, returns code and data together, and undoes that", TIMEOUT, async () => {
  expect(await apply("v2", "")).toMatch(/backup before-release-\S+ is taken/);
  await write("third");
  await sh("tri rollback --data --yes");
  await holds("v1 second second v1");
  await sh("tri undo --yes");
  await holds("v2 third third v2");
});

it("returns the surviving database to the instant of the lost uploads on request", TIMEOUT, async () => {
  await sh("tri backup now");
  await write("unsaved");
  await sh("tri host kill node2");
  await within(TIMEOUT.timeout, "the node is lost", () => sh("tri get node node2 | grep NotReady"));
  expect(await sh("tri node recover node2 --restore-surviving --yes")).toMatch(/shop\/rows .*loses its newer data/);
  await holds("v2 third third v2");
});
