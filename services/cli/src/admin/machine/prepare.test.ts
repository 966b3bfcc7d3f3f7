import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Machine, firstServerFile, writeHostFile } from "@trireme/machine";
import { beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { prepareMachine } from "./prepare.ts";

vi.mock("./install.ts", () => ({ installedUnit: () => "trireme-server" }));

let host: Machine;
beforeEach(() => {
  host = { name: "a", address: "192.0.2.1", role: "server", dir: mkdtempSync(`${tmpdir()}/prepare-`), cgroup: "" };
  onTestFinished(() => rmSync(host.dir, { recursive: true }));
});

const start = () =>
  prepareMachine(
    host,
    { cluster: undefined, ranges: {}, join: undefined, server: undefined, install: false },
    createProgress(),
  );

it("founds no cluster if the data directory of an installed service is empty", async () => {
  await expect(start()).rejects.toThrow("has lost its data");
  expect(readdirSync(host.dir)).toEqual([]);
});

it("does not start a server that has lost its store", async () => {
  writeHostFile(host.dir, firstServerFile(host, "test"));
  await expect(start()).rejects.toMatchObject({ problems: [{ id: "store-lost" }] });
});
