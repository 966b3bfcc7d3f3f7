import { type PersistentVolume, type Pod, VOLUME_REPLACEMENT, parseCronSchedule } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { dueTask } from "./due-task.ts";
import { hookCommand } from "@trireme/extensions";
import { BackupHooks } from "./hooks.ts";

const NIGHTLY = parseCronSchedule("0 2 * * *");
if (typeof NIGHTLY === "string") throw new Error(NIGHTLY);
const at = (time: string): number => Date.parse(`2026-12-${time}:00Z`);

const volume = (annotations: Record<string, string> = {}, meta: object = {}): PersistentVolume => ({
  metadata: {
    name: "v",
    labels: { "kubernetes.io/hostname": "n1" },
    creationTimestamp: "2026-12-01T12:00:00Z",
    annotations,
    ...meta,
  },
  spec: { claimRef: { uid: "c" } },
});
const task = (of: string, done = ""): Record<string, string> => ({
  "trireme.dev/volume-task": of,
  "trireme.dev/volume-task-done": done,
});

const MOVED = { [VOLUME_REPLACEMENT]: JSON.stringify({ phase: "Done", movedAt: at("01T13:00") + 999 }) };

describe("the due task of a volume", () => {
  const due = (of: PersistentVolume, now: string): string | undefined => dueTask(of, "n1", NIGHTLY, at(now))?.type;

  it.each([
    ["before the first scheduled time", volume(), "01T23:00", undefined],
    ["at the first scheduled time", volume(), "02T02:00", "backup"],
    ["after a backup", volume({ "backup.trireme.dev/snapshots": "a@2026-12-02T02:01:00Z" }), "02T09:00", undefined],
    ["a day later", volume({ "backup.trireme.dev/snapshots": "a@2026-12-02T02:01:00Z" }), "03T02:00", "backup"],
    ["after a wrong clock", volume({ "backup.trireme.dev/snapshots": "a@2036-12-02T02:01:00Z" }), "03T02:00", "backup"],
    ["created by a wrong clock", volume({}, { creationTimestamp: "2036-12-02T02:01:00Z" }), "03T02:00", "backup"],
    ["on a new node", volume(MOVED), "01T13:01", "backup"],
    [
      "once there",
      volume({ ...MOVED, "backup.trireme.dev/snapshots": "a@2026-12-01T13:00:00Z" }),
      "01T13:01",
      undefined,
    ],
    ["with a request", volume(task("backup now")), "01T13:00", "backup"],
    ["with a completed request", volume(task("backup now", "backup now")), "01T13:00", undefined],
    ["on another node", volume(task("backup now"), { labels: {} }), "09T13:00", undefined],
    ["while it is deleted", volume({}, { deletionTimestamp: "2026-12-09T00:00:00Z" }), "09T13:00", undefined],
  ])("%s", (_, of, now, expected) => {
    expect(due(of, now)).toBe(expected);
  });

  it("is only a requested one without a schedule", () => {
    expect(dueTask(volume(), "n1", undefined, at("09T00:00"))).toBeUndefined();
    expect(dueTask(volume(task("backup x")), "n1", undefined, at("09T00:00"))).toEqual({
      type: "backup",
      request: "x",
    });
  });
});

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
