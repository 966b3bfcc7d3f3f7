import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SupervisedWorker } from "./worker.ts";

const clock = new ManualClock();
let dir: string;
beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), "control-"));
});
afterAll(() => rmSync(dir, { recursive: true }));

/** Creates a worker that writes its output to a file for the test to inspect. */
function workerOf(name: string, body: string, argv: string[] = []): { worker: SupervisedWorker; output: () => string } {
  const program = join(dir, `${name}.mjs`);
  const out = join(dir, `${name}.out`);
  writeFileSync(out, "");
  const write = `import { appendFileSync } from "node:fs"; const write = (t) => appendFileSync(${JSON.stringify(out)}, t + ";");`;
  writeFileSync(program, `${write}\n${body}`);
  const spec = { name, program: pathToFileURL(program).href, argv };
  return { worker: new SupervisedWorker(spec, clock, silentLogger), output: () => readFileSync(out, "utf8") };
}

describe("a supervised worker", () => {
  it("receives its flags and exits on SIGTERM like a process", async () => {
    const { worker, output } = workerOf(
      "polite",
      `write(process.argv.slice(2).join()); setInterval(() => {}, 1000);
       process.once("SIGTERM", () => { write("bye"); setTimeout(() => process.exit(0), 20); });`,
      ["--name=s1", "--x"],
    );
    worker.start();
    await expect.poll(output).toBe("--name=s1,--x;");
    await worker.stop();
    expect(output()).toBe("--name=s1,--x;bye;");
    expect(worker.running).toBe(false);
  });

  it("does not start after a delay if it was stopped before", async () => {
    const { worker } = workerOf("standby", "");
    worker.startAfter(2000);
    await worker.stop();
    worker.startAfter(2000);
    clock.advance(2000);
    expect(worker.running).toBe(false);
  });

  it("returns the metrics of its program", async () => {
    const { worker, output } = workerOf(
      "measured",
      `globalThis[Symbol.for("trireme.registry")] = { render: async () => "a_total 1" };
       globalThis[Symbol.for("trireme.pages")] = new Map([
         ["state", async () => "b 2"], ["bad", async () => { throw new Error("injected"); }]]);
       write("up"); setInterval(() => {}, 1000); process.once("SIGTERM", () => process.exit(0));`,
    );
    await expect(worker.metrics()).rejects.toThrow("measured is not running");
    worker.start();
    await expect.poll(output).toBe("up;");
    expect(await Promise.all([worker.metrics(), worker.metrics("state")])).toEqual(["a_total 1", "b 2"]);
    await expect(worker.metrics("none")).rejects.toThrow("not registered yet");
    await expect(worker.metrics("bad")).rejects.toThrow("injected");
    await worker.stop();
  });

  it("restarts when its program throws, at start or later", async () => {
    const crashing = workerOf("crashing", `write("up"); setTimeout(() => { throw new Error("injected"); }, 5);`);
    const broken = workerOf("broken", `write("up"); throw new Error("injected");`);
    for (const { worker, output } of [crashing, broken]) {
      worker.start();
      await expect.poll(() => worker.running).toBe(false);
      clock.advance(250);
      await expect.poll(output).toBe("up;up;");
      await worker.stop();
    }
  });

  it("is terminated when it does not exit", async () => {
    const { worker, output } = workerOf(
      "unresponsive",
      `write("up"); process.on("SIGTERM", () => {}); setInterval(() => {}, 1000);`,
    );
    worker.start();
    await expect.poll(output).toBe("up;");
    const stopped = worker.stop();
    clock.advance(4000);
    await stopped;
    expect(worker.running).toBe(false);
  });
});
