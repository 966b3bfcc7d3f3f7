/**
 * Goal: an application that we did not write moves in from Docker Compose, lives through releases and faults, and moves
 * out again, without losing an acknowledged write. Method: a user's commands on machines with the release, while a
 * visitor logs in and writes. Each test is a step, and an application's first failure skips its other steps.
 */
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import type { Any } from "../e2e/cluster.ts";
import { within } from "../e2e/process.ts";
import { type Lab, openLab } from "../machines/lab.ts";
import type { Application } from "./application.ts";
import { Browser } from "./browser.ts";
import { PROJECTS, type Site, VIRTUAL_IP, prepareSite } from "./site.ts";
import { Visitor } from "./visitor.ts";

/** The `max_loss` of each survive.yaml. */
const MAX_LOSS_MS = 120_000;
const HEALTHY_MS = 420_000;
const FIRST_WRITE_MS = 60_000;

/** Each event leaves the files and the machines as it has found them. */
const PLANNED_EVENTS: [string, (site: Site, application: Application, visitor: Visitor) => Promise<unknown>][] = [
  [
    "two releases",
    async (site, { goodRelease }) => {
      for (const edits of [[goodRelease], []]) {
        await site.writeCompose(...edits);
        expect(await site.tri.ok("tri up")).toMatch(/: image .* -> [^]*revision \d+ is running/);
      }
    },
  ],
  [
    "a drain of each machine",
    async (site, { movesBeforeDrains }, visitor) => {
      if (movesBeforeDrains !== undefined) await site.moveApart(movesBeforeDrains);
      // A waiting visitor repeats its SYN only every few seconds, and would otherwise meet the next wait too.
      await visitor.nextWrite();
      await site.drainEach(() => visitor.nextWrite());
    },
  ],
];

describe.each(readdirSync(PROJECTS))("%s", (name) => {
  let application: Application, lab: Lab, site: Site, visitor: Visitor;
  let stepStart = 0;
  let hasFailed = false;

  beforeAll(async () => {
    ({ application } = await import(join(PROJECTS, name, "application.ts")));
    lab = await openLab(name);
    site = await prepareSite(lab, name, application);
  });

  beforeEach(({ onTestFailed, skip }) => {
    skip(hasFailed, "an earlier step has failed");
    stepStart = performance.now();
    onTestFailed(async ({ task }) => {
      hasFailed = true;
      process.stdout.write(`=== ${name} failed: ${task.result?.errors?.[0]?.message}\n`);
      process.stdout.write(await site.diagnose());
    });
  });

  afterEach(({ task }) => {
    if (task.result?.state !== "pass" || hasFailed) return;
    const seconds = Math.round((performance.now() - stepStart) / 1000);
    process.stdout.write(`=== ${name} ${task.name} (${seconds} s): ${visitor.summary(stepStart)}\n`);
  });

  afterAll(async () => {
    await visitor?.stop();
    if (hasFailed && process.env["TRIREME_KEEP_LAB"] === "1") await keep(lab);
    await lab?.close();
  });

  it("runs under Docker", async () => {
    const open = (): Browser => new Browser(lab, site.docker.machine.address, application.port);
    await application.install(site.docker, open());
    visitor = new Visitor(application, open(), open());
    await visitor.nextWrite(FIRST_WRITE_MS);
    await visitor.verify();
  });

  it("serves while the cluster is created", async () => {
    await site.createCluster();
    await visitor.verify();
  });

  it("moves in", async () => {
    visitor.addresses = [site.docker.machine.address, VIRTUAL_IP];
    await site.tri.ok("tri up --yes");
    visitor.addresses = [VIRTUAL_IP];
    expect(await site.docker.ok("docker ps --quiet")).toBe("");
    await visitor.verify();
  });

  it("takes a good release", async () => {
    await site.writeCompose(application.goodRelease);
    expect(await site.tri.ok("tri up")).toMatch(/: image .* -> [^]*revision 2 is running/);
    await visitor.verify();
  });

  it("returns from a bad release", async () => {
    await site.writeCompose(application.goodRelease, application.badRelease);
    const { code, stdout } = await site.tri.run("tri up");
    expect(code).toBe(1);
    if (application.needsCorrection) {
      expect(stdout).toMatch(/revision 3 stays.*apply a corrected version/);
      await site.writeCompose(application.goodRelease);
      await site.tri.ok("tri up");
    } else expect(stdout).toContain("was rolled back to revision 2, which is running");
    await visitor.verify();
  });

  it("rolls back", async () => {
    await site.writeCompose();
    await site.tri.ok("tri rollback --yes");
    expect(await site.tri.ok("tri plan")).toContain("No changes");
    await visitor.verify();
  });

  it("restores a backup, and loses only what came after it", async () => {
    await site.tri.ok("tri backup now");
    const afterBackup = await visitor.nextWrite();
    await site.tri.ok("tri backup restore --yes");
    expect(await visitor.verify({ from: stepStart, to: performance.now() })).toContain(afterBackup);
  });

  it("returns after a reboot", async () => {
    await (await site.machineOf(application.dataService)).reboot();
    await visitor.verify();
    expect(await site.docker.ok("docker ps --quiet")).toBe("");
  });

  it("gets copies of its data", async () => {
    await site.tri.ok("mv survive.yaml compose.override.yaml; tri up");
    await within(HEALTHY_MS, "the copies", async () => {
      expect((await site.tri.machine.run("tri status --verbose")).stdout).toMatch(`${name}  recent writes: `);
    });
    await visitor.verify();
  });

  it.for(PLANNED_EVENTS)("fails no page in %s", async ([, commands], { skip }) => {
    skip(!application.startsWithinWait, "may need longer to start than visitors wait");
    expect(await visitor.failuresDuring(() => commands(site, application, visitor))).toEqual([]);
    await visitor.verify();
  });

  it("goes on without a dead machine, and loses no more than max_loss", async () => {
    const machine = await site.machineOf(application.dataService);
    await machine.kill();
    const lost = await visitor.verify({ from: stepStart - MAX_LOSS_MS, to: performance.now() }, application.replicated);
    await machine.boot();
    await within(HEALTHY_MS, "a healthy cluster that reports the loss", async () => {
      const { health } = JSON.parse((await site.tri.machine.run("tri status -o json")).stdout);
      const isLoss = ({ id }: Any): boolean => id.startsWith("writes/");
      if (lost.length > 0) expect(health.problems.filter(isLoss)).not.toEqual([]);
      // The machines of the lab share their cores.
      expect(health.problems.filter((one: Any) => !isLoss(one) && !one.id.startsWith("cpu/"))).toEqual([]);
    });
    await visitor.verify();
  });

  it("moves out", async () => {
    visitor.addresses = [site.docker.machine.address];
    await site.tri.ok("tri volume export --all --replace --yes");
    await site.docker.ok("docker compose up --detach");
    await visitor.verify();
    expect(await site.tri.ok("tri ps")).not.toContain("Running");
  });
});

/** Leaves the machines running, so that a developer can look at a failure. */
async function keep(lab: Lab): Promise<void> {
  const file = `${lab.dir}/keep`;
  writeFileSync(file, "");
  process.stdout.write(`=== delete ${file} to go on; ip netns exec ${lab.netns} ssh -i ${lab.sshKey} 192.0.2.11\n`);
  while (existsSync(file)) await sleep(1_000);
}
