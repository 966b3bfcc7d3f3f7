import { expect, it } from "vitest";
import { readPins } from "../patroni/packages.ts";
import { installedPath, readLock } from "../runtime/lock.ts";
import { GLIBC, readRuntime } from "./runtime.ts";

const { amd64, arm64 } = readLock();

it("refuses a runtime with a known escape", async () => {
  const runc = { ...amd64[0]!, name: "runc", version: "1.1.15+ds1-2", sources: [] };
  await expect(readRuntime([runc], "amd64", "core")).rejects.toThrow(/runc 1.1.15.* known security holes/);
});

it("has a permanent archive as the last source of each pin", () => {
  for (const { name, sources } of [...amd64, ...arm64, ...readPins("amd64"), ...readPins("arm64")]) {
    expect(sources.length, name).toBeGreaterThan(1);
    expect(sources.at(-1), name).toMatch(/^https:\/\/snapshot\.debian\.org\/file\/[0-9a-f]{40}$/);
  }
});

it("pins only programs that start with the libraries that a release requires", () => {
  const needs = [...amd64, ...arm64].flatMap((pin) => pin.needs);
  const isMet = (need: string): boolean =>
    need.startsWith("GLIBC_")
      ? need.localeCompare(`GLIBC_${GLIBC}`, "en", { numeric: true }) <= 0
      : need === "libseccomp.so.2";
  expect(needs.filter((need) => !isMet(need))).toEqual([]);
});

it("puts only the runtime's own commands on PATH, where they hide the system's", () => {
  for (const pins of [amd64, arm64]) {
    const paths = pins.flatMap((pin) => pin.files.map((file) => installedPath(pin, file)));
    const commands = paths.filter((path) => !path.includes("/")).toSorted();
    expect(commands).toEqual([
      "containerd",
      "containerd-shim-runc-v2",
      "ctr",
      "nats-server",
      "rclone",
      "restic",
      "runc",
    ]);
  }
});
