import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { findCniFolder, findProgram, inspectProgram, searchPath, releaseOf, versionOf } from "./required-programs.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(`${tmpdir()}/programs-`);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(dir, { recursive: true });
});

function install(path: string, script = "", mode = 0o755): void {
  mkdirSync(dirname(`${dir}/${path}`), { recursive: true });
  writeFileSync(`${dir}/${path}`, `#!/bin/sh\n${script}\n`, { mode });
}

describe("finding programs", () => {
  it("searches PATH first, then the sbin folders", () => {
    vi.stubEnv("TRIREME_ROOT", dir);
    expect(searchPath("/home/a/bin::/usr/bin")).toBe(
      "/home/a/bin:/usr/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin:/bin",
    );
  });

  it("prefers a complete pinned runtime, unless the system's is chosen", () => {
    vi.stubEnv("TRIREME_ROOT", dir).stubEnv("TRIREME_RUNTIME", undefined);
    for (const name of ["bridge", "host-local", "loopback", "portmap"]) install(`runtime/cni/${name}`);
    install("runtime/runc");
    install("bin/runc");
    // As inherited from a parent that uses the pinned runtime.
    vi.stubEnv("PATH", `${dir}/runtime:${dir}/bin`);
    expect(findProgram("runc")).toBe(`${dir}/bin/runc`);
    install("runtime/pins.json");
    expect([findProgram("runc"), findCniFolder()]).toEqual([`${dir}/runtime/runc`, `${dir}/runtime/cni`]);
    vi.stubEnv("TRIREME_RUNTIME", "system");
    expect(findProgram("runc")).toBe(`${dir}/bin/runc`);
    expect(findCniFolder()).not.toBe(`${dir}/runtime/cni`);
  });

  it("skips folders and files that are not executable", () => {
    install("a/tool/file");
    install("b/tool", "", 0o644);
    install("c/tool");
    expect(findProgram("tool", `${dir}/a:${dir}/b:${dir}/c`)).toBe(`${dir}/c/tool`);
    expect(findProgram("tool", `${dir}/a:${dir}/b`)).toBeUndefined();
  });

  it("skips a CNI folder that lacks a plugin", () => {
    install("a/bridge");
    for (const plugin of ["bridge", "host-local", "loopback", "portmap"]) install(`b/${plugin}`);
    expect(findCniFolder([`${dir}/a`, `${dir}/b`])).toBe(`${dir}/b`);
  });
});

describe("inspectProgram", () => {
  const tool = { name: "some-tool", debianPackage: "tool", version: { minimum: [1, 6], option: "-v" } } as const;

  it.each([
    ["echo tool 1.6.0", undefined],
    ["echo tool v1.10 >&2", undefined],
    ["echo tool version unknown; echo protocols 0.1.0", undefined],
    ["echo tool 1.5.9", "DIR/some-tool is version 1.5, older than 1.6"],
    ["echo libc 2.38 not found >&2; exit 1", "DIR/some-tool does not run: libc 2.38 not found"],
  ])("checks a program that runs `%s`", (script, problem) => {
    install("some-tool", script);
    vi.stubEnv("PATH", dir);
    expect(inspectProgram(tool).problem).toBe(problem?.replace("DIR", dir));
  });

  it("reports a missing program", () => {
    expect(inspectProgram(tool)).toMatchObject({ path: undefined, problem: expect.stringContaining("not found") });
  });
});

it.each([
  ["containerd github.com/containerd/containerd/v2 2.1.9+unknown", [2, 1]],
  ["containerd containerd.io 1.7.27 05044ec0", [1, 7]],
  ["ip utility, iproute2-6.1.0, libbpf 1.1.2", [6, 1]],
  ["nats-server: v2.10.27", [2, 10]],
])("reads the version of %s", (line, version) => {
  expect(versionOf(line)).toEqual(version);
});

it.each([
  ["runc version 1.1.5+ds1\ncommit: 1.1.5+ds1-1+deb12u1\nspec: 1.0.2-dev", "1.1.5+ds1-1+deb12u1"],
  ["runc version 1.3.3\nspec: 1.2.1", "1.3.3"],
  ["containerd github.com/containerd/containerd 1.6.20~ds1 1.6.20~ds1-1+deb12u3", "1.6.20~ds1-1+deb12u3"],
  ["containerd github.com/containerd/containerd/v2 2.1.9+unknown ", "2.1.9+unknown"],
])("finds the release in %j", (text, release) => expect(releaseOf(text)).toBe(release));
