/** Goal: logs appear in /var/log, and other programs' files there stay. Method: real mounts in a temporary directory. */
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { mapLogPath, mountLogs, unmountLogs } from "./log-mounts.ts";

it.each([
  ["/var/log", "/own"],
  ["/var/log/", "/own/"],
  ["/var/log/containers", "/own/containers"],
  ["/var/log/pods/a_b_c", "/own/pods/a_b_c"],
  ["/var/log/journal", "/var/log/journal"],
  ["/var/log/pods2", "/var/log/pods2"],
  ["/var/logs", "/var/logs"],
])("maps the hostPath %s to %s", (path, expected) => {
  expect([mapLogPath(path, "/own"), mapLogPath(path, "/var/log")]).toEqual([expected, path]);
});

describe("the log mounts", () => {
  let root = "";
  let dir = "";
  let varLog = "";
  const write = (folder: string, text: string): void => {
    mkdirSync(join(folder, "pods"), { recursive: true });
    writeFileSync(join(folder, "pods/0.log"), text);
  };
  const read = (folder: string): string => readFileSync(join(folder, "pods/0.log"), "utf8");
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "trireme-logs-"));
    dir = join(root, "data");
    varLog = join(root, "log");
  });
  afterEach(async () => {
    await unmountLogs(dir, [varLog]);
    rmSync(root, { recursive: true });
  });

  it("show existing logs, and leave nothing behind", async () => {
    write(dir, "ours");
    await mountLogs(dir, varLog);
    await mountLogs(dir, varLog);
    expect(read(varLog)).toBe("ours");
    await unmountLogs(dir, [varLog]);
    expect([readdirSync(varLog), read(dir)]).toEqual([[], "ours"]);
  });

  it("neither hide nor remove the logs of another program", async () => {
    write(varLog, "theirs");
    await expect(mountLogs(dir, varLog)).rejects.toThrow("contains files of another program");
    await unmountLogs(dir, [varLog]);
    expect(read(varLog)).toBe("theirs");
  });

  it("are replaced after the data directory was deleted", async () => {
    await mountLogs(dir, varLog);
    rmSync(dir, { recursive: true });
    write(dir, "new");
    await mountLogs(dir, varLog);
    expect(read(varLog)).toBe("new");
  });
});
