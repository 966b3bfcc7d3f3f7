import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { hookCommand } from "@trireme/contracts";
import { BackupHooks } from "./hooks.ts";

describe("the commands of a backup", () => {
  const pod = (annotations: Record<string, string>): Pod => ({
    metadata: { name: "db", uid: "u", annotations },
    spec: { containers: [{ name: "c" }, { name: "tools" }] },
  });
  const PRE = "backup.trireme.dev/pre-command";
  const POST = "backup.trireme.dev/post-command";

  /** Returns the executed commands, in order. The command `fail` fails. */
  async function run(annotations: Record<string, string>): Promise<string[]> {
    const log: string[] = [];
    const containers = ["c", "tools"].map((name) => ({ name, id: name, state: "running" }));
    const hooks = new BackupHooks(
      {
        execSync: async (id: string, command: readonly string[]) => {
          log.push(`${id}: ${command.at(-1)}`);
          return { exitCode: command.at(-1) === "fail" ? 3 : 0, stdout: Buffer.alloc(0), stderr: Buffer.from("why") };
        },
      },
      { readPod: async () => ({ containers }) as never },
    );
    const save = async (): Promise<void> => void log.push("save");
    await hooks
      .around([pod(annotations)], save, ({ message }) => log.push(message))
      .catch((error: Error) => log.push(`rejected: ${error.message}`));
    return log;
  }

  it("run before and after it, in the named container", async () => {
    expect(await run({ [PRE]: "freeze", [POST]: '["/bin/thaw","all"]' })).toEqual(["c: freeze", "save", "c: all"]);
    expect(await run({ [PRE]: "freeze", "backup.trireme.dev/container": "tools" })).toEqual(["tools: freeze", "save"]);
  });

  it("prevent it if the first one fails, and run the second one anyway", async () => {
    expect(await run({ [PRE]: "fail", [POST]: "thaw" })).toEqual([
      "c: fail",
      "c: thaw",
      `rejected: ${PRE} of pod "db" failed: exit code 3: why`,
    ]);
    expect((await run({ [POST]: "fail" })).at(-1)).toBe(`${POST} of pod "db" failed: exit code 3: why`);
  });

  it("are arrays of arguments or lines for the shell", () => {
    expect(hookCommand('["pg_dump","-f","x"]')).toEqual(["pg_dump", "-f", "x"]);
    expect(hookCommand("[ -e /x ] && sync")).toEqual(["/bin/sh", "-c", "[ -e /x ] && sync"]);
  });
});
