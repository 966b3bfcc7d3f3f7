import { parse } from "smol-toml";
import { expect, it } from "vitest";
import { containerdConfig } from "./containerd-config.ts";
import { mergeDropIns } from "./containerd-drop-ins.ts";

const host = { name: "n", role: "node", address: "10.0.0.1", dir: "/data", cgroup: "/trireme" } as const;
const config = containerdConfig(host, { version: [1, 6], cniFolder: "/cni" });
const CRI = 'plugins."io.containerd.grpc.v1.cri"';
const merge = (...texts: string[]): string =>
  mergeDropIns(
    config,
    texts.map((text, i) => ({ path: `${i}.toml`, text })),
  );

it("adds runtimes and keeps the rest of the section", () => {
  const runtime = (type: string): string => `version = 2\n[${CRI}.containerd.runtimes.runsc]\nruntime_type = "${type}"`;
  const runtimes = { runc: { runtime_type: "io.containerd.runc.v2" }, runsc: { runtime_type: "second" } };
  expect(parse(merge(runtime("first"), runtime("second")))).toMatchObject({
    root: "/data/containerd/root",
    plugins: { "io.containerd.grpc.v1.cri": { cni: { bin_dir: "/cni" }, containerd: { runtimes } } },
  });
});

it("lets a drop-in disable further plugins, and enable only the snapshotter that it selects", () => {
  const disabled = (...texts: string[]) => parse(merge(...texts))["disabled_plugins"] as string[];
  const own = disabled();
  expect(own).toContain("io.containerd.internal.v1.restart");
  expect(own).toContain("io.containerd.monitor.container.v1.restart");
  expect(disabled('disabled_plugins = ["a.b.c.d"]', "disabled_plugins = []")).toEqual([...own, "a.b.c.d"]);
  const withZfs = disabled(`[${CRI}.containerd]\nsnapshotter = "zfs"`);
  expect(own.filter((id) => !withZfs.includes(id))).toEqual(["io.containerd.snapshotter.v1.zfs"]);
  expect(() => merge('imports = ["other.toml"]')).toThrow("imports is set by Trireme");
  expect(() => merge("Disabled_Plugins = []")).toThrow("Disabled_Plugins is set by Trireme");
});

it("keeps integers and floats apart", () => {
  expect(merge("[a]\nint = 1\nfloat = 1.0")).toContain("int = 1\nfloat = 1.0\n");
});

it("names the file of a syntax error or of a changed value", () => {
  expect(() => merge("", "[a")).toThrow(/^1\.toml: /);
  expect(() => merge(`[${CRI}.cni]\nbin_dir = "/x"`)).toThrow(`0.toml: ${CRI}.cni.bin_dir is set by Trireme`);
  expect(() => merge("plugins = 1")).toThrow("0.toml: plugins is set by Trireme");
});

it("refuses a drop-in for containerd 1 that containerd 2 would ignore", () => {
  const current = containerdConfig(host, { version: [2, 1], cniFolder: "/cni" });
  const mergeOne = (text: string) => () => mergeDropIns(current, [{ path: "old.toml", text }]);
  expect(mergeOne(`[${CRI}.containerd.runtimes.runsc]`)).toThrow(`old.toml: containerd 2 ignores ${CRI}.containerd`);
  expect(mergeOne(`[${CRI}]\nstream_idle_timeout = "1h"`)).not.toThrow();
});
