import { EventEmitter } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { PassThrough } from "node:stream";
import { expect, it, onTestFinished, vi } from "vitest";
import { planCluster } from "../local/cluster-plan.ts";
import { balancerConfigOf } from "../local/processes.ts";
import { forward } from "./forwarder.ts";
import { serveTunnel } from "./tunnel.ts";

/** Like `docker exec`, which passes its input to the container only with `--interactive`. */
function dockerExec(_: string, args: string[]) {
  const stdin = new PassThrough();
  const stdout = new PassThrough();
  serveTunnel(args.includes("--interactive") ? stdin : new PassThrough(), stdout, () => "{}\n");
  return Object.assign(new EventEmitter(), { stdin, stdout });
}

vi.mock("node:child_process", async (original) => ({ ...(await original<object>()), spawn: dockerExec }));

it("publishes the ports that the container reports through the tunnel", async () => {
  const dir = mkdtempSync(`${tmpdir()}/tri-forwarder-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  // The IPC channel of this process belongs to vitest.
  const send = vi.spyOn(process as Required<NodeJS.Process>, "send").mockReturnValue(true);
  onTestFinished(() => send.mockRestore());
  const plan = planCluster({ name: "c", index: 1, servers: 1, nodes: 0, httpsPort: 0, grpcPort: 0 }, dir);
  void forward(plan);
  await expect.poll(() => readFileSync(balancerConfigOf(plan).nodePortsFile, "utf8")).toBe("{}\n");
});
