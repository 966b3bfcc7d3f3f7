/** Goal: a rollback runs no task and makes no number, and a task runs only if it or a dependency has changed. */
import { writeFileSync } from "node:fs";
import {
  DEPLOYMENTS,
  type Deployment,
  JOBS,
  type Job,
  PODS,
  PROJECTS,
  type Pod,
  type Project,
  formatTime,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { afterAll, beforeEach, expect, it, vi } from "vitest";
import { ImageApi } from "../../services/cli/src/projects/images/image-api.ts";
import { run, startCluster } from "./cluster.ts";

const { client, enter, failing, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `shop${++count}`)));

function up(version: number, { db = "db1", web = `web${version}`, flags = "" } = {}): Promise<string> {
  const services = {
    db: { image: db },
    migrate: { image: `task${version}`, depends_on: ["db"] },
    web: { image: web, depends_on: { migrate: { condition: "service_completed_successfully" } } },
  };
  writeFileSync("compose.yaml", JSON.stringify({ services }));
  return run(`tri apply ${flags}`.trim());
}

const projects = () => client.resource<Project>(PROJECTS, name);

async function history(): Promise<string> {
  const { revisions = [] } = (await projects().get(name)).status!;
  return revisions.map(({ outcome, revision }) => `${revision} ${outcome}`).join(", ");
}

/** Returns the uid of the task's Job. */
async function task(): Promise<string | undefined> {
  const { items } = await client.resource<Job>(JOBS, name).list();
  return items.find(({ metadata }) => !metadata.deletionTimestamp)?.metadata.uid;
}

it("leaves the task out, also when the old file follows, and never returns to the rejected version", async () => {
  await up(1);
  await up(2);
  const output = await run("tri rollback --yes");
  expect(output).toContain("revision 1 is running; tasks left out: migrate");
  expect(output).toContain("the task migrate of revision 2 may have changed the data");
  expect(output).not.toContain("runs again");
  await up(1);
  expect([await task(), await history()]).toEqual([undefined, "1 good, 2 rejected, 1 good"]);
  await expect(run("tri rollback")).rejects.toThrow("no good revision before revision 1");
  expect(await run("tri rollback --to-revision 2 --dry-run")).toMatch(/would roll back[^]*has rejected revision 2/);
  await expect(up(3, { web: "bad" })).rejects.toThrow("rolled back to revision 1");
  expect([await task(), await history()]).toEqual([undefined, "1 good, 2 rejected, 1 good, 3 failed, 1 good"]);
});

it("needs a confirmation to run old code on the data of a newer task, and only for that", async () => {
  await up(1);
  await up(2);
  await up(2, { web: "other" });
  await run("tri rollback");
  await expect(run("tri rollback")).rejects.toThrow(/not confirmed[^]*task migrate of revision 2[^]*--data[^]*--yes/);
  expect(await history()).toBe("1 good, 2 good, 3 rejected, 2 good");
  await run("tri rollback --yes");
  await run("tri rollback --to-revision 2");
});

async function failRequestsOfSecond(): Promise<void> {
  const body = [{ op: "add", path: "/status/revisions/1/failedRequests", value: true }];
  await projects().patch(name, { type: "json", subresource: "status", body });
}

it("only warns of a revision that has failed requests", async () => {
  for (const version of [1, 2, 3]) await up(version);
  await failRequestsOfSecond();
  expect(await run("tri rollback --dry-run")).toMatch(/warning: revision 2 was failing requests.*\n.* to revision 2/);
});

it("skips that revision with rollback_on_errors, but not with its data", async () => {
  for (const version of [1, 2]) await up(version);
  const web = { image: "web3", expose: [80], "x-trireme": { host: "shop.test", site_check: "none" } };
  writeFileSync("compose.yaml", JSON.stringify({ services: { web }, "x-trireme": { rollback_on_errors: true } }));
  await run("tri apply");
  await failRequestsOfSecond();
  expect(await run("tri rollback --dry-run")).toMatch(/2 was failing requests, and is skipped\n.* to revision 1/);
  await expect(run("tri rollback --data --yes")).rejects.toThrow("--to-revision 2 or 1");
});

function upWithWorker(worker: string, web: string, others = {}): Promise<string> {
  const services = { web: { image: web, expose: [80] }, worker: { image: worker, restart: "always" }, ...others };
  writeFileSync("compose.yaml", JSON.stringify({ services }));
  return run("tri apply");
}

/** Reports two crashes of the worker after the release, and waits until the Project records them. */
async function crashWorker(): Promise<void> {
  const latest = async () => (await projects().get(name)).status!.revisions!.at(-1)!;
  const { durationSeconds = 0, time } = await latest();
  const finishedAt = formatTime(Date.parse(time) + 1000 * (durationSeconds + 15));
  const lastState = { terminated: { exitCode: 1, startedAt: time, finishedAt } };
  const pods = client.resource<Pod>(PODS, name);
  const { items } = await pods.list();
  for (const { metadata, status } of items.filter((one) => one.metadata.name.startsWith("worker"))) {
    // A start in the future keeps the crash recent, however fast the virtual time passes.
    const state = { running: { startedAt: "2200-01-01T00:00:00Z" } };
    const body = {
      status: { containerStatuses: [{ ...status!.containerStatuses![0], restartCount: 2, lastState, state }] },
    };
    await ignoring("NotFound", pods.patch(metadata.name, { type: "merge", subresource: "status", body }));
  }
  await expect.poll(async () => (await latest()).crashed, { timeout: 30_000 }).toEqual(["worker"]);
}

it("a failed release does not return to a revision that crashed soon after its release", async () => {
  await upWithWorker("worker1", "web1");
  await upWithWorker("worker2", "web1");
  await crashWorker();
  await expect(upWithWorker("worker2", "bad")).rejects.toThrow(
    /rolled back to revision 1, which is running, since worker crashed soon after the release of revision 2/,
  );
  const { spec } = await client.resource<Deployment>(DEPLOYMENTS, name).get("worker");
  expect(spec.template.spec!.containers[0]!.image).toBe("worker1");
  expect(await run("tri rollback --history")).toMatch(/^2 .* crashed /m);
});

it("`tri rollback` skips a revision that has crashed, but not with its data", async () => {
  await upWithWorker("worker1", "web1");
  await upWithWorker("worker2", "web1");
  await crashWorker();
  await upWithWorker("worker3", "web1");
  expect(await run("tri rollback --dry-run")).toMatch(/so that revision is skipped\n.* to revision 1/);
  await expect(run("tri rollback --data --yes")).rejects.toThrow("--to-revision 2 or 1");
});

it.each([
  ["has upgraded a database", { db: { image: "mysql:8" } }, { db: { image: "mysql:9" } }],
  ["has upgraded a service that works", { git: { image: "gitea:1" } }, { git: { image: "gitea:2" } }],
  ["has added a service", {}, { mail: { image: "mail" } }],
])("a failed release returns to a crashed revision that %s, and says so", async (_, before, after) => {
  await upWithWorker("worker1", "web1", before);
  await upWithWorker("worker2", "web1", after);
  await crashWorker();
  await expect(upWithWorker("worker2", "bad", after)).rejects.toThrow("to revision 2, although worker crashed");
});

it("runs the tasks of a new version that a patch writes over a rollback", async () => {
  await up(1);
  await up(2);
  const { source } = (await projects().get(name)).spec;
  await run("tri rollback --yes");
  await projects().patch(name, { type: "merge", body: { spec: { source } } });
  await expect.poll(history).toBe("1 good, 2 rejected, 1 good, 3 good");
  expect(await task()).toBeDefined();
});

it("runs a task again for a new dependency, and not for a new dependent", async () => {
  await up(1);
  const first = await task();
  await up(1, { web: "other" });
  expect(await task()).toBe(first);
  expect(await up(1, { web: "other", db: "db2" })).toContain("migrate: runs again");
  expect([first, undefined]).not.toContain(await task());
});

it("leaves a task due for the next apply, if a rollback or a partial apply has replaced its dependency", async () => {
  await up(1);
  const first = await task();
  await up(1, { db: "db2", flags: "db" });
  expect(await task()).toBe(first);
  await up(1, { db: "db2" });
  expect([first, undefined]).not.toContain(await task());
  expect(await run("tri rollback")).toContain("tasks left out: migrate; the next apply runs migrate");
  await up(1);
  expect(await task()).toBeDefined();
});

it("takes a release that stayed for good once it works", async () => {
  await up(1);
  failing.add("late");
  await expect(up(2, { web: "late", flags: "--no-rollback" })).rejects.toThrow("stays in place");
  failing.delete("late");
  const pods = client.resource(PODS, name);
  for (const { metadata } of (await pods.list({ labelSelector: "app.kubernetes.io/name=web" })).items)
    await pods.delete(metadata.name!);
  await expect.poll(history, { timeout: 40_000 }).toBe("1 good, 2 good");
  expect((await projects().get(name)).status).not.toHaveProperty("rollbackRevision");
});

it("refuses a rollback to a revision whose image is gone before anything stops, unless it is forced", async () => {
  await up(1);
  await up(2);
  const inspect = vi.spyOn(ImageApi.prototype, "inspect");
  for (let call = 0; call < 3; call++) inspect.mockResolvedValueOnce({ status: "missing", message: "no node has it" });
  const { generation } = (await projects().get(name)).metadata;
  const message = "the image web1 of web is not available: no node has it";
  for (const command of ["tri rollback --dry-run", "tri rollback"]) await expect(run(command)).rejects.toThrow(message);
  expect((await projects().get(name)).metadata.generation).toBe(generation);
  expect(await run("tri rollback --force --yes")).toContain(`warning: ${message}`);
});
