import type { KubeObject } from "@trireme/api";
import { afterEach, expect, it, vi } from "vitest";
import type { Access } from "../../shared/access/access.ts";
import type { DockerContainer } from "../volumes/docker.ts";
import { planCopies } from "./move-out.ts";

/** A user of the project can mount a claim at the path of any mount of Docker's containers. */
const POD_SPEC = {
  containers: [{ name: "web", volumeMounts: [{ name: "data", mountPath: "/mnt" }] }],
  volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
};
const WORKLOAD = { kind: "Deployment", metadata: { name: "web" }, spec: { template: { spec: POD_SPEC } } };
const CLAIMS = { items: [{ metadata: { name: "data" }, spec: { volumeName: "pv" } }] };
const LABELS = {
  "com.docker.compose.project": "shop",
  "com.docker.compose.project.working_dir": "/srv/shop",
  "com.docker.compose.service": "web",
};

afterEach(() => vi.unstubAllEnvs());

it.each([
  ["bind", "/srv/shop/data", "rw", true],
  ["bind", "/srv/shop/scripts", "ro", false],
  ["bind", "/etc", "ro", false],
  ["bind", "/srv/shop", "rw", false],
  ["bind", "/", "rw", false],
  ["volume", "shop_data", "ro", true],
  ["volume", "shared", "rw", true],
  ["volume", "shared", "ro", false],
])("the %s %s, mounted %s, receives a copy: %s", async (type, source, mode, isCopied) => {
  vi.stubEnv("DOCKER_HOST", "ssh://old");
  const access = { client: { resource: () => ({ list: async () => CLAIMS }) } } as unknown as Access;
  const mounts = [{ type, source, target: "/mnt", isWritable: mode === "rw" }];
  const containers = [{ labels: LABELS, mounts } as unknown as DockerContainer];
  const { copies, missing } = await planCopies(access, "shop", [WORKLOAD as KubeObject], containers, {} as never);
  expect(copies.map(({ data }) => data.source)).toEqual(isCopied ? [source] : []);
  expect(missing).toEqual(isCopied ? [] : ["data"]);
});

it.each([
  ["/srv/shop/data", "rw", false],
  ["/srv/shop/data", "ro", true],
  ["/srv/shop/data/uploads", "rw", true],
  ["/srv/shop", "rw", true],
])("beside %s, mounted %s, data/uploads receives a copy: %s", async (source, mode, isCopied) => {
  vi.stubEnv("DOCKER_HOST", "ssh://old");
  const access = { client: { resource: () => ({ list: async () => CLAIMS }) } } as unknown as Access;
  const mounts = [
    { type: "bind", source, target: "/other", isWritable: mode === "rw" },
    { type: "bind", source: "/srv/shop/data/uploads", target: "/mnt", isWritable: true },
  ];
  const containers = [{ labels: LABELS, mounts } as unknown as DockerContainer];
  const { copies } = await planCopies(access, "shop", [WORKLOAD as KubeObject], containers, {} as never);
  expect(copies).toHaveLength(isCopied ? 1 : 0);
});
