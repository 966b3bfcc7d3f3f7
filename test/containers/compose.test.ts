/**
 * Goal: deploy/compose.yaml starts a cluster that runs an application, and keeps it when Docker restarts or kills all
 * machines. Method: docker compose runs the commands at the beginning of that file.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { must, within } from "../e2e/process.ts";
import { startDocker } from "./docker.ts";
import { composePath } from "./engine.ts";

const COMMANDS = readFileSync(join(ROOT, "deploy/compose.yaml"), "utf8").match(/(?<=^# {3}).*/gm)!;
const TRI = "docker compose exec -T --workdir /tmp/demo server1 tri";

it("starts deploy/compose.yaml, which survives a restart and a kill", { timeout: 900_000 }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const config = cleanup.adopt(mkdtempSync(join(tmpdir(), "docker-")), (dir) => rmSync(dir, { recursive: true }));
  mkdirSync(`${config}/cli-plugins`);
  symlinkSync(await composePath(), `${config}/cli-plugins/docker-compose`);
  const env = { ...cleanup.use(await startDocker()).env, DOCKER_CONFIG: config };
  const sh = (script: string, cwd = join(ROOT, "deploy")) =>
    must("bash", ["-ec", script], { cwd, env, timeoutMs: 400_000 });

  await sh(`docker load -i "$(${process.execPath} images/build-hosts.ts)"`);
  await sh(COMMANDS.join("\n"), ROOT);
  await sh(`docker compose cp examples/demo server1:/tmp/demo; ${TRI} apply`);
  for (const action of ["restart", "kill"]) {
    await sh(`docker compose ${action}; docker compose up -d --wait`);
    await within(120_000, `the application runs after the ${action}`, () => sh(`${TRI} exec -T web true`));
    expect(await sh(`${TRI} status`)).toMatch(/server1[^]*server2[^]*server3[^]*node1[^]*node2/);
  }
});
