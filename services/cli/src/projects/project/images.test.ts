import type { ApiClient } from "@trireme/client";
import {
  type Build,
  type Conversion,
  type Pin,
  type ProjectVersion,
  type ServiceImage,
  imageInfoOf,
} from "@trireme/compose";
import { EVENT_ACTIONS, type InspectRequest, type Inspection } from "@trireme/contracts";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { planBuilds } from "./build.ts";
import { type ImageOptions, resolveImages } from "./images.ts";

const PIN: Pin = {
  image: "postgres:15",
  reference: `postgres:15@sha256:${"a".repeat(64)}`,
  architectures: ["amd64"],
  config: { Volumes: { "/data": {} } },
};

interface Cluster {
  readonly inspect: (request: InspectRequest) => Inspection;
  readonly architectures?: readonly string[];
  /** The pins of the latest revision. */
  readonly pins?: unknown;
}

function clientOf({ architectures = ["amd64"], inspect }: Cluster): ApiClient {
  const raw = async (_: string, path: string, { body = "" } = {}) => {
    const result = path.includes("/list?")
      ? { images: [{ name: "shop.trireme.local/nginx:1" }], architectures }
      : inspect(JSON.parse(body));
    return { status: 200, body: JSON.stringify(result) };
  };
  const resource = () => ({ get: async () => undefined });
  return { raw, resource } as unknown as ApiClient;
}

async function resolve(
  cluster: Cluster,
  service: Partial<ServiceImage> = {},
  options: Partial<ImageOptions> = {},
  builds: readonly Build[] = [],
) {
  const notes: string[] = [];
  const place = { file: "compose.yaml", line: 1, column: 1 };
  const images = [{ key: "db", service: "db", image: PIN.image, pull: "missing", place, ...service }];
  const draft = { name: "shop", builds, inactive: [], images } as unknown as Conversion;
  const progress = createProgress((line) => void notes.push(line));
  const latest = { name: "shop", objects: [], inactive: [], pins: cluster.pins } as ProjectVersion;
  const resolved = await resolveImages(clientOf(cluster), draft, [{ version: latest }], { progress, ...options });
  return { db: [...resolved.values()].map(imageInfoOf)[0], notes: notes.join("") };
}

const buildOf = (service: string, ...flags: string[]): Build =>
  ({ service, image: `shop-${service}`, context: "/missing", flags }) as unknown as Build;

it("builds a context once, for the architecture of the nodes", () => {
  const builds = [buildOf("web"), buildOf("test", "--target=test"), buildOf("worker")];
  expect(planBuilds(builds, ["arm64", "amd64"], "amd64")).toMatchObject([
    { service: "web, worker", images: ["shop-web", "shop-worker"], flags: [] },
    { images: ["shop-test"], flags: ["--target=test"] },
  ]);
  const foreign = planBuilds([buildOf("web"), buildOf("old", "--platform=linux/386")], ["amd64"], "arm64");
  expect(foreign.map(({ flags }) => flags)).toEqual([["--platform=linux/amd64"], ["--platform=linux/386"]]);
});

describe("resolveImages", () => {
  it.each([
    [EVENT_ACTIONS.authenticate, "if the name is right, run `tri login ghcr.io -u USER`"],
    [EVENT_ACTIONS.awaitRateLimit, "`tri login ghcr.io -u USER` unless the project has a login"],
    [EVENT_ACTIONS.trustRegistry, "images.registries"],
  ])("advises the fix for a pull that fails at %s, before any build", async (action, fix) => {
    const inspect = (): Inspection => ({ status: "missing", message: "refused", action });
    await expect(resolve({ inspect }, { image: "ghcr.io/a/db" }, {}, [buildOf("web")])).rejects.toMatchObject({
      problems: [{ id: "image-not-found", fix: expect.stringContaining(fix) }],
    });
  });

  it("refuses to pull a name that a pushed image hides, and warns of it in a plan", async () => {
    const image = { ...PIN, reference: "shop.trireme.local/nginx:1-sha256.3fa4c2d81b09" };
    const cluster: Cluster = { inspect: () => ({ status: "found", image }) };
    const pushed = { image: "nginx:1" };
    const pull = { pull: "always" } as const;
    await expect(resolve(cluster, pushed, pull)).rejects.toThrow("was pushed for this project");
    await expect(resolve(cluster, { ...pushed, ...pull })).rejects.toThrow("was pushed for this project");
    expect((await resolve(cluster, pushed, { isPlan: true })).notes).toContain("image rm nginx:1 -p shop");
    expect((await resolve(cluster, pushed)).notes).toBe("");
    expect((await resolve(cluster, { ...pushed, pull: "never" }, pull)).notes).toBe("");
    expect((await resolve(cluster, { image: "nginx:2" }, pull)).notes).toBe("");
  });

  it("reports the progress of a pull until the image is found", async () => {
    vi.stubEnv("TRIREME_VERBOSE", "1");
    onTestFinished(() => void vi.unstubAllEnvs());
    const responses: Inspection[] = [
      { status: "pending", message: "downloaded 1 of 2 MiB" },
      { status: "found", image: PIN },
    ];
    const { db, notes } = await resolve({ inspect: () => responses.shift()! });
    expect(db).toMatchObject({ reference: PIN.reference, volumes: ["/data"] });
    expect(notes).toContain("postgres:15: downloaded 1 of 2 MiB");
  });

  it("takes the configuration of an unchanged image from the history, unless it is malformed", async () => {
    const inspect = ({ known }: InspectRequest): Inspection =>
      known === PIN.reference ? { status: "unchanged" } : { status: "missing", message: "inspected" };
    expect((await resolve({ inspect, pins: { db: PIN } })).db?.volumes).toEqual(["/data"]);
    await expect(resolve({ inspect, pins: { db: { ...PIN, architectures: 1 }, web: null } })).rejects.toThrow(
      "inspected",
    );
  });

  it("stops for an image that no node can run, and warns if only some can", async () => {
    const inspect = (): Inspection => ({ status: "found", image: PIN });
    await expect(resolve({ inspect, architectures: ["arm64"] })).rejects.toThrow("is for amd64, but must run on arm64");
    const mixed = { inspect, architectures: ["arm64", "amd64"] };
    expect((await resolve(mixed)).notes).toContain("add `platform: linux/amd64` to db");
    expect((await resolve(mixed, { architecture: "amd64" })).notes).toBe("");
    await expect(resolve(mixed, { architecture: "arm64" })).rejects.toThrow("must run on arm64");
  });
});

describe("imageInfoOf", () => {
  const infoOf = (config: unknown) => imageInfoOf({ ...PIN, config });

  it("reads Docker's fields", () => {
    const Healthcheck = { Test: ["CMD-SHELL", "pg_isready"], Interval: 5e9, Timeout: 0, Retries: 3 };
    const ExposedPorts = { "5432/tcp": {}, "53/udp": {}, 80: {} };
    expect(
      infoOf({ Volumes: { "/b/": {}, a: {}, "/b": {} }, ExposedPorts, User: "postgres", Healthcheck }),
    ).toMatchObject({
      volumes: ["/a", "/b"],
      ports: [
        { port: 80, protocol: "TCP" },
        { port: 5432, protocol: "TCP" },
        { port: 53, protocol: "UDP" },
      ],
      user: "postgres",
      healthcheck: { test: Healthcheck.Test, intervalMs: 5000, timeoutMs: undefined, retries: 3 },
    });
  });

  it.each([
    null,
    { Volumes: null, ExposedPorts: ["80"], User: 1, Healthcheck: { Test: ["NONE"] } },
    { Volumes: { "/": {} }, ExposedPorts: { "70000/tcp": {}, x: {} }, Healthcheck: { Test: ["CMD", 1] } },
  ])("skips the malformed fields of %j", (config) => {
    expect(infoOf(config)).toMatchObject({ volumes: [], ports: [], user: "", healthcheck: undefined });
  });

  it("replaces control characters", () => {
    expect(JSON.stringify(infoOf({ Volumes: { "/\u001B[2J": {} }, User: "\u001B" }))).not.toContain("u001b");
  });
});
