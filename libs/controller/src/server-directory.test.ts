import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { EndpointSlice } from "@trireme/api";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, describe, expect, it } from "vitest";
import { ServerDirectory, addressesOn } from "./server-directory.ts";

const dir = mkdtempSync(join(tmpdir(), "servers-"));
afterAll(() => rmSync(dir, { recursive: true }));

function sliceOf(name: string, ...servers: [name: string, address: string, ready?: boolean][]): EndpointSlice {
  const endpoints = servers.map(([hostname, address, ready = true]) => ({
    hostname,
    addresses: [address],
    conditions: { ready },
  }));
  return { metadata: { namespace: "default", name }, addressType: "IPv4", endpoints } as EndpointSlice;
}

describe("ServerDirectory", () => {
  const options = { apiServers: ["a:6443", "b:6443"], natsUrls: ["a:4222", "b:4222"], log: silentLogger };

  it("keeps the configured order and port, and appends new servers", () => {
    expect(addressesOn(["b:1", "a:1"], ["a", "b", "c"])).toEqual(["b:1", "a:1", "c:1"]);
    expect(addressesOn(["b:1", "a:1"], ["c", "a"])).toEqual(["a:1", "c:1"]);
    expect(addressesOn([], ["a"])).toEqual([]);
  });

  it("has one server only until another process has recorded a second one", () => {
    const shared = { ...options, apiServers: ["a:6443"], file: join(dir, "growing.json") };
    const reader = new ServerDirectory(shared);
    expect(reader.hasOneServer()).toBe(true);
    new ServerDirectory({ ...shared, writes: true }).update(sliceOf("kubernetes", ["s1", "a"], ["s2", "b"]));
    expect(reader.hasOneServer()).toBe(false);
  });

  it("keeps the address of the only server while the slice has its previous one", () => {
    const directory = new ServerDirectory(options);
    directory.update(sliceOf("kubernetes", ["s1", "new"]));
    directory.update(sliceOf("kubernetes", ["s1", "old"]));
    expect(directory.apiServers).toEqual(["new:6443"]);
  });

  it("passes changes to clients, including unready servers, and stores them for the next start", () => {
    const file = join(dir, "servers.json");
    const directory = new ServerDirectory({ ...options, file, writes: true });
    const reported: string[][] = [];
    directory.addClient({ setServers: (servers) => void reported.push([...servers]) }, options.natsUrls);
    directory.update(sliceOf("hello-x", ["x", "z"]));
    directory.update(sliceOf("kubernetes"));
    expect(reported).toEqual([]);
    directory.update(sliceOf("kubernetes", ["s1", "a"], ["s3", "c", false]));
    directory.update(sliceOf("kubernetes", ["s3", "c"], ["s1", "a"]));
    expect(reported).toEqual([["a:4222", "c:4222"]]);
    expect(directory.apiServers).toEqual(["a:6443", "c:6443"]);
    expect(JSON.parse(readFileSync(file, "utf8"))).toEqual([
      { name: "s1", address: "a" },
      { name: "s3", address: "c" },
    ]);
    const next = new ServerDirectory({ ...options, file });
    expect(next.natsUrls).toEqual(["a:4222", "c:4222"]);
  });
});
