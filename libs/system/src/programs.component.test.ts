import { Readable } from "node:stream";
import { expect, it } from "vitest";
import { runProgram, tryProgram, tryProgramSync } from "./programs.ts";

const sh = (script: string): string[] => ["sh", "-c", script];

it("passes the input, and returns the output", async () => {
  expect(await runProgram(["cat"], { input: "text" })).toBe("text");
  expect(await runProgram(["cat"], { input: Readable.from(["a", "b"]) })).toBe("ab");
  expect(await runProgram(["true"], { input: "unread".repeat(1e5) })).toBe("");
});

it("names the program, its exit code and the end of its stderr", async () => {
  const failing = runProgram(sh("seq 5000 >&2; echo secret; exit 3"), { name: "count" });
  await expect(failing).rejects.toThrow(/^count failed: exit code 3: [\d\n]{4091}\n5000$/);
  await expect(runProgram(["/missing"])).rejects.toThrow("failed to run /missing: spawn /missing ENOENT");
  expect((await tryProgram(sh("kill -KILL $$"))).code).toBe(137);
});

it("times out even if a child of the program keeps its pipes open", async () => {
  // The child ends once its pipe is closed.
  const running = runProgram(sh("while echo; do sleep 0.05; done & wait"), { timeout: 50 });
  await expect(running).rejects.toMatchObject({ code: "Timeout" });
});

it("fails after a timeout even if the program has exited with 0, since its output may be incomplete", async () => {
  const command = sh("while echo; do sleep 0.05; done &");
  await expect(runProgram(command, { timeout: 200 })).rejects.toMatchObject({ code: "Timeout" });
  expect(tryProgramSync(command, { timeout: 200 }).code).not.toBe(0);
});

it("kills the program after an abort, and throws the reason once it has ended", async () => {
  const abort = new AbortController();
  const lines: string[] = [];
  const onLine = (line: string): void => {
    lines.push(line);
    return abort.abort(new Error("stop"));
  };
  const script = "trap 'echo ended; exit 1' TERM; echo started; while :; do sleep 0.05; done";
  await expect(tryProgram(sh(script), { signal: abort.signal, onLine })).rejects.toThrow("stop");
  expect(lines).toEqual(["started", "ended"]);
});

it("kills the program if its input fails", async () => {
  const input = new Readable({ read: () => void input.destroy(new Error("unreadable")) });
  const ended = Promise.withResolvers<unknown>();
  const running = tryProgram(["cat"], { input, onStart: (child) => child.on("exit", (_, by) => ended.resolve(by)) });
  await expect(running).rejects.toThrow("unreadable");
  expect(await ended.promise).toBe("SIGTERM");
});

it("never returns a part of the output as the whole", async () => {
  await expect(runProgram(["head", "-c", "70000000", "/dev/zero"])).rejects.toThrow("too much output");
});

it("reports the same results synchronously", () => {
  expect(tryProgramSync(sh("echo a; echo b >&2; exit 3"))).toMatchObject({ code: 3, stdout: "a\n", stderr: "b\n" });
  expect(tryProgramSync(["sleep", "10"], { timeout: 10 })).toMatchObject({ code: 143, hasTimedOut: true });
  expect(tryProgramSync(["/missing"])).toMatchObject({ code: 127, error: { code: "ENOENT" } });
});
