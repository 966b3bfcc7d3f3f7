import { mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock as clock } from "@trireme/base";
import { silentLogger as log } from "@trireme/telemetry";
import { beforeEach, expect, it } from "vitest";
import { LogFiles } from "./log-files.ts";

const MIB = 2 ** 20;

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "audit-"));
  return () => rmSync(dir, { recursive: true });
});

function open(maxBytes = MIB) {
  const files = new LogFiles({ dir, maxBytes, onDropped: () => {}, clock, log });
  // Without timers, so that only the test flushes.
  void files.queue.close();
  return {
    files,
    write(share: string, name: string, bytes = 10) {
      files.queue.add({ share, text: name.padEnd(bytes), bytes, time: clock.now() });
      return files.queue.flush();
    },
    async read() {
      const lines = await Promise.all((await files.list()).map((file) => file.read()));
      return lines.flat().map((line) => line.trim());
    },
  };
}

it("deletes only the oldest lines of a flood, and reports that also after a restart", async () => {
  const first = open();
  await first.write("namespace.shop.served", "shop");
  for (let i = 0; i < 9; i++) await first.write("namespace.evil.refused", `${i}`, MIB / 4);
  expect(await first.read()).toEqual(["8", "7", "6", "shop"]);
  expect(readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0)).toBeLessThan(MIB);
  const second = open();
  expect(await second.read()).toHaveLength(4);
  expect(second.files.problems(0)).toEqual([expect.stringContaining("namespace.evil.refused")]);
  expect(second.files.problems(clock.now() + 1)).toEqual([]);
});

it("keeps a large share against many small ones of another class", async () => {
  const audit = open();
  await audit.write("user.admin.served", "admin", MIB / 4);
  await Promise.all(Array.from({ length: 80 }, (_, i) => audit.write(`namespace.n${i}.served`, "x")));
  expect(await audit.read()).toContain("admin");
  expect(audit.files.problems(0).at(-1)).toContain("of others");
});

it("deletes expired files first, and leaves foreign ones", async () => {
  for (const name of ["a.b.c.0.log", "a.b.c.1.log", "audit.log"]) writeFileSync(join(dir, name), name.padEnd(MIB / 5));
  for (const name of ["a.b.c.1.log", "audit.log"]) utimesSync(join(dir, name), 1, 1);
  const audit = open();
  await audit.write("user.admin.served", "admin", 0.625 * MIB);
  expect([await audit.read(), audit.files.problems(0)]).toEqual([["admin", "a.b.c.0.log"], []]);
  expect(readdirSync(dir)).toContain("audit.log");
});

it("queues a bounded number of lines while the disk is full, with room for each share", async () => {
  const paths = ["user.ann.served.0.log", "user.eve.served.0.log"].map((name) => join(dir, name));
  for (const path of paths) symlinkSync("/dev/full", path);
  const audit = open(100 * MIB);
  for (let i = 0; i < 6; i++) await audit.write("user.eve.served", `${i}`, MIB);
  await audit.write("user.ann.served", "ann");
  expect(audit.files.problems(0)).toEqual([expect.stringContaining("ENOSPC"), expect.stringContaining("user.eve")]);
  for (const path of paths) rmSync(path);
  expect((await audit.read()).toSorted()).toEqual(["3", "4", "5", "ann"]);
  expect(audit.files.problems(0)).toEqual([expect.stringContaining("user.eve")]);
});

it("starts a new line after an incomplete one", async () => {
  writeFileSync(join(dir, "user.ann.served.0.log"), "torn");
  const audit = open();
  await audit.write("user.ann.served", "whole");
  expect(await audit.read()).toEqual(["torn", "whole"]);
});
