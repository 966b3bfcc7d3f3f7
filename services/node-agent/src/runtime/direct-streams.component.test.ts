import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { DIRECT_STREAMS, type Pod } from "@trireme/api";
import { TriremeError, systemClock } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import type { RuntimePod } from "../model/facts.ts";
import { DirectStreams } from "./direct-streams.ts";

const OUTPUT = Buffer.alloc(1024 * 1024, "row\r\n");

/** Starts a container whose shim writes more than the pipes hold. It reports an exit `agoMs` before the last byte. */
async function started(wait: () => Promise<number>, agoMs = 0) {
  const root = mkdtempSync(join(tmpdir(), "trireme-streams-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const cri = {
    stateDirectory: async () => root,
    mainProcess: () => ({ wait, closeInput: async () => {} }),
    containerStatus: async () => ({ exitCode: 7, finishedAt: BigInt(Date.now() - agoMs) * 1_000_000n }),
  } as unknown as Cri;
  const direct = new DirectStreams({ cri, clock: systemClock, log: silentLogger });
  /** Returns the path of the container's output. */
  const divert = async (id: string, namespace: string): Promise<string> => {
    const dir = join(root, `containers/${id}/io/1`);
    mkdirSync(dir, { recursive: true });
    for (const name of ["stdout", "stderr"]) writeFileSync(join(dir, `${id}-${name}`), "");
    await direct.divert(id, { namespace, tty: true }, async () => {});
    return join(dir, `${id}-stdout`);
  };
  return { cri, direct, divert, written: writeFile(await divert("id", "shop"), OUTPUT) };
}

it("keeps the whole output of an exited container for its first client", async () => {
  const { direct, written } = await started(async () => 7);
  await written;
  const { exitCode, pipes } = direct.take("id")!;
  expect((await buffer(pipes.get("stdout")!)).equals(OUTPUT)).toBe(true);
  expect(await exitCode).toBe(7);
  expect(direct.take("id")).toBeUndefined();
});

it("fails if the shim may have dropped the end", async () => {
  const { direct } = await started(async () => 7, 5000);
  await expect(direct.take("id")!.exitCode).rejects.toThrow("the end of its output may be missing");
});

it("fails if the runtime stops, since its next process would read a part of the output", async () => {
  const { direct, written } = await started(() => Promise.reject(new Error("connection dropped")));
  await written;
  await expect(direct.take("id")!.exitCode).rejects.toThrow("connection dropped");
});

it.each([
  ["NotFound", "no running task found"],
  ["InternalError", "ttrpc: closed"],
] as const)("returns the exit code of a command that has ended before its wait, which gets %s", async (code, text) => {
  const { direct, written } = await started(() => Promise.reject(new TriremeError(code, text)));
  await written;
  expect(await direct.take("id")!.exitCode).toBe(7);
});

it("does not block a container whose client has left", async () => {
  const { direct, written } = await started(() => new Promise(() => {}));
  direct.take("id")!.detach();
  await expect(written).resolves.toBeUndefined();
});

const POD = { metadata: { name: "run", uid: "1", annotations: { [DIRECT_STREAMS]: "app" } } } as unknown as Pod;
const INDEX = {
  get: () => ({ containers: [{ id: "id", name: "app", attempt: 0, state: "running" }] }) as unknown as RuntimePod,
};

it("does not block a container that an earlier agent has started", async () => {
  // The first agent has no client, and so reads no more than its buffers take.
  const { cri, written } = await started(() => new Promise(() => {}));
  await new DirectStreams({ cri, clock: systemClock, log: silentLogger }).discardEarlier([POD], INDEX);
  await expect(written).resolves.toBeUndefined();
});

it("discards nothing of a container that the same agent has started", async () => {
  const { direct } = await started(() => new Promise(() => {}));
  // The second call no longer knows which containers are its own.
  for (let call = 0; call < 2; call++) await direct.discardEarlier([POD], INDEX);
  expect((await buffer(direct.take("id")!.pipes.get("stdout")!)).equals(OUTPUT)).toBe(true);
});

it("keeps the output while another namespace starts more containers than the node keeps", async () => {
  const { direct, divert, written } = await started(async () => 7);
  await written;
  for (let i = 0; i < 32; i++) await writeFile(await divert(`flood${i}`, "hostile"), "");
  expect(["id", "flood0", "flood1"].filter((id) => direct.take(id))).toEqual(["id", "flood1"]);
});
