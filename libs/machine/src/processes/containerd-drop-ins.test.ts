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

it("keeps integers and floats apart", () => {
  expect(merge("[a]\nint = 1\nfloat = 1.0")).toContain("int = 1\nfloat = 1.0\n");
});

it("names the file of a syntax error or of a changed value", () => {
  expect(() => merge("", "[a")).toThrow(/^1\.toml: /);
  expect(() => merge(`[${CRI}.cni]\nbin_dir = "/x"`)).toThrow(`0.toml: ${CRI}.cni.bin_dir is set by Trireme`);
  expect(() => merge("plugins = 1")).toThrow("0.toml: plugins is set by Trireme");
});
