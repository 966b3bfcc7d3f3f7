import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import type { Node, Resource } from "@trireme/api";
import { type ErrorCode, ManualClock, TriremeError } from "@trireme/base";
import { type InspectRequest, type NodeImage, type NodeInspectRequest, heldImageName } from "@trireme/contracts";
import { silentLogger as log } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { ProjectImages, type ProjectImagesParts } from "./project-images.ts";

const PUSHED = "shop.trireme.local/db:1";
const REQUEST = { namespace: "shop", signal: new AbortController().signal };

const digestOf = (blob: string): string => `sha256:${createHash("sha256").update(atob(blob)).digest("hex")}`;
const encode = (value: object): string => btoa(JSON.stringify(value));

/** Returns an image whose health check runs the command `version`. */
function loaded(version: string): NodeImage {
  const config = encode({ architecture: "amd64", config: { Env: ["TOKEN=secret"], Healthcheck: { Test: [version] } } });
  return { status: "found", blobs: [encode({ config: { digest: digestOf(config) } }), config], isPulled: false };
}

const pulled = (version: string): NodeImage => ({ ...loaded(version), isPulled: true });
const rootOf = ({ blobs }: NodeImage): string => digestOf(blobs[0]!);
const pinOf = (image: NodeImage): string => `${PUSHED}-sha256.${rootOf(image).slice(7, 19)}`;
const ONE = pulled("1");
const TWO = pulled("2");
const NEWEST = pulled("newest");
const EVIL = loaded("evil");

interface Cluster {
  /** By node: its image, "" if it has none, or its error. The node `arm` has another architecture, and `down` is not Ready. */
  readonly nodes: Readonly<Record<string, NodeImage | "" | { readonly fails: ErrorCode }>>;
  readonly runsOn?: string;
  /** The node of a pod with a volume. */
  readonly home?: string;
  /** The list of pushed images. */
  readonly listed?: Readonly<Record<string, string>>;
}

function create({ nodes, home, runsOn, listed = {} }: Cluster, changes = {}) {
  const sent: string[] = [];
  const installed: string[] = [];
  const added: string[] = [];
  const statusOf = (name: string) => ({
    conditions: [{ type: "Ready", status: name === "down" ? "False" : "True" }],
    nodeInfo: { architecture: name === "arm" ? "arm64" : "amd64" },
  });
  const objects = {
    cachedIn: ({ resource }: Resource) =>
      resource === "nodes"
        ? Object.keys(nodes).map((name) => ({ metadata: { name }, status: statusOf(name) }))
        : [
            { spec: { nodeName: runsOn, containers: [{ image: "db:1" }] } },
            { spec: { nodeName: home, containers: [{ name: "db" }], volumes: [{ persistentVolumeClaim: {} }] } },
          ],
    cachedOrFresh: async () => ({
      object: { metadata: { uid: "u" }, imagePullSecrets: [{ name: "login" }], type: "kubernetes.io/dockercfg" },
    }),
  };
  const post = async ({ metadata: { name } }: Node, path: string, body: string) => {
    if (path.startsWith("/images/") && name === "full") throw new TriremeError("Forbidden", "no room");
    if (path.startsWith("/images/")) return void installed.push(name);
    expect(path).toContain("namespace=shop&uid=u");
    const { image, policy, secrets, unpack } = JSON.parse(body) as NodeInspectRequest;
    if (unpack && name === "slow") return { status: "pending", message: "copying" };
    if (unpack && name === "stolen") return { status: "unchanged" };
    if (unpack && name === "tight") return { status: "missing", message: "no room" };
    const local = nodes[name]!;
    sent.push(`${name} ${policy}${secrets.length > 0 ? " with secrets" : ""}`);
    const isInRegistry = !image.includes("@") || image.endsWith(rootOf(NEWEST));
    if (local === "") return policy !== "Never" && isInRegistry ? NEWEST : { status: "missing", message: "not found" };
    if ("fails" in local) throw new TriremeError(local.fails, name);
    return local;
  };
  const list = {
    read: async () => new Map(Object.entries(listed)),
    add: async (name: string) => added.push(name),
    remove: async () => added.pop(),
  };
  const parts = { objects, list, post, clock: new ManualClock(), log, ...changes };
  const images = new ProjectImages(parts as unknown as ProjectImagesParts);
  const inspect = (wanted: Partial<InspectRequest> = {}) =>
    images.inspect(REQUEST, { image: "db:1", pull: "missing", dryRun: true, ...wanted });
  return { images, inspect, sent, added, installed };
}

describe("an upload", () => {
  const upload = (images: ProjectImages, namespace = "shop") =>
    images.upload({ ...REQUEST, namespace }, { digest: "d", offset: "0" }, Readable.from(["a", "b"]));

  it("goes to the next node only while none of its data is lost", async () => {
    const post = async ({ metadata: { name } }: Node, _: string, body: Readable) => {
      if (name === "good") return body.toArray();
      if (name === "crashes") await body.iterator().next();
      throw new TriremeError("ServiceUnavailable", name);
    };
    expect(await upload(create({ nodes: { silent: "", good: "" } }, { post }).images)).toEqual(["a", "b"]);
    await expect(upload(create({ nodes: { crashes: "", good: "" } }, { post }).images)).rejects.toThrow("has failed");
  });

  it("counts against a limit of its namespace until it ends", async () => {
    const { images } = create({ nodes: { a: "" } }, { post: async () => ({}) });
    const running = [...Array.from({ length: 8 }, () => upload(images)), upload(images, "other")];
    await expect(upload(images)).rejects.toMatchObject({ code: "TooManyRequests" });
    await Promise.all(running);
    await upload(images);
  });
});

describe("a copy", () => {
  const source = pinOf(ONE).replace("shop", "staging");

  it.each([
    ["a removed version", {}, "NotFound"],
    ["a version whose name has other content", { [source]: rootOf(EVIL) }, "NotFound"],
    ["a namespace above its quota", { [source]: rootOf(ONE) }, "Forbidden"],
  ])("is refused for %s", async (_, listed, code) => {
    const post = () => Promise.reject(new TriremeError("Forbidden", "exceeded quota"));
    const { images, added } = create({ nodes: { a: "" }, listed }, { post });
    await expect(images.copy(REQUEST, source, "db:1")).rejects.toMatchObject({ code });
    expect(added).toEqual([]);
  });
});

describe("an inspection", () => {
  it("returns the version that the namespace already runs", async () => {
    const { inspect } = create({ nodes: { a: ONE, b: TWO }, runsOn: "b" });
    expect(await inspect()).toMatchObject({ image: { reference: `db:1@${rootOf(TWO)}` } });
  });

  it("pulls on one working node if none has the image, and sends pull secrets only with the pull", async () => {
    const { inspect, sent } = create({ nodes: { a: { fails: "ServiceUnavailable" }, b: "", c: "" } });
    expect(await inspect()).toMatchObject({ image: { reference: `db:1@${rootOf(NEWEST)}` } });
    expect(sent.filter((one) => !one.startsWith("a"))).toEqual(["b Never", "c Never", "b IfNotPresent with secrets"]);
  });

  it("returns the digest and the architectures of nested indexes, and no variable of the image", async () => {
    const variant = (digest: string, os: string, architecture: string) => ({ digest, platform: { os, architecture } });
    const manifests = [
      variant(rootOf(TWO), "linux", "arm64"),
      variant(rootOf(ONE), "linux", "amd64"),
      variant(rootOf(NEWEST), "unknown", "unknown"),
    ];
    const index = encode({ manifests });
    const image = { ...ONE, blobs: [encode({ manifests: [{ digest: digestOf(index) }] }), index, ...ONE.blobs] };
    const reference = `db:1@${rootOf(image)}`;
    const config = { Healthcheck: { Test: ["1"] } };
    const expected = { status: "found", image: { reference, architectures: ["amd64", "arm64"], config } };
    expect(await create({ nodes: { a: image } }).inspect()).toEqual(expected);
  });

  it("needs no node for a pinned digest, unless it must pull", async () => {
    const { inspect } = create({ nodes: {} });
    const known = `db:1@${rootOf(ONE)}`;
    expect(await inspect({ known })).toEqual({ status: "unchanged" });
    for (const wanted of [{ known, pull: "always" }, { known: `other:1@${rootOf(ONE)}` }] as const) {
      await expect(inspect(wanted)).rejects.toThrow("no node of the cluster is Ready");
    }
  });
});

describe("a pulled image", () => {
  const reference = `db:1@${rootOf(NEWEST)}`;
  const held = heldImageName("shop", reference);
  const apply = { dryRun: false };

  it("is copied to all nodes after two have pulled it, but not for a plan", async () => {
    const { inspect, added, installed, sent } = create({ nodes: { a: "", b: "", c: "" } });
    await inspect();
    expect(added).toEqual([]);
    expect(await inspect(apply)).toEqual({ status: "found", image: expect.objectContaining({ reference }) });
    expect(sent.slice(-2)).toEqual(["a IfNotPresent with secrets", "b IfNotPresent with secrets"]);
    expect([added, installed.toSorted()]).toEqual([[held], ["a", "b", "c"]]);
  });

  it("is pulled first where the project has its volumes", async () => {
    const { inspect, sent } = create({ nodes: { a: "", b: "", c: "" }, home: "c" });
    await inspect(apply);
    expect(sent.slice(-2)).toEqual(["c IfNotPresent with secrets", "a IfNotPresent with secrets"]);
  });

  it.each([
    ["slow", "db", { status: "pending", message: "on the node slow: copying" }],
    ["tight", "db", { status: "missing", message: "on the node tight: no room" }],
    ["tight", "web", { status: "found" }],
    ["failed", "db", { status: "found" }],
    ["stolen", "db", { status: "found" }],
    ["a", "db", { status: "found" }],
  ])("is found only once the home of its container has it: %s, for %s", async (home, container, expected) => {
    const failed = { fails: "ServiceUnavailable" } as const;
    const { inspect } = create({ nodes: { a: "", failed, slow: "", stolen: "", tight: "" }, home });
    expect(await inspect({ ...apply, containers: [container] })).toMatchObject(expected);
    expect(await inspect({ containers: [container] })).toMatchObject({ status: "found" });
  });

  it("is held by the first apply after a pull, and needs no node from then on", async () => {
    const { inspect, added } = create({ nodes: { a: "", b: "" } });
    expect(await inspect({ ...apply, known: reference })).toEqual({ status: "unchanged" });
    expect(added).toEqual([held]);
    const later = create({ nodes: {}, listed: { [held]: rootOf(NEWEST) } });
    expect(await later.inspect({ ...apply, known: reference })).toEqual({ status: "unchanged" });
  });

  it("is not held for a namespace that only claims to have pulled it", async () => {
    const { inspect, added } = create({ nodes: { a: "", b: "" } });
    const result = await inspect({ ...apply, known: `db:1@${rootOf(ONE)}` });
    expect([result, added]).toEqual([{ status: "unchanged", notHeld: "not found" }, []]);
  });

  it.each([{ b: "" }, { down: "" }] as const)("is not held on the word of one node, case %#", async (others) => {
    const evil = pulled("evil");
    const { inspect, added } = create({ nodes: { stolen: evil, ...others } });
    expect(await inspect(apply)).toHaveProperty("notHeld");
    expect(await inspect({ ...apply, known: `db:1@${rootOf(evil)}` })).toHaveProperty("notHeld");
    expect(added).toEqual([]);
  });

  it("is not listed if its node refuses to hold it, so that the next apply warns again", async () => {
    const { inspect, added } = create({ nodes: { full: "" } });
    expect(await inspect(apply)).toHaveProperty("notHeld", "no room");
    expect(added).toEqual([]);
  });

  it("cannot be pinned under its held name", async () => {
    const { inspect, added } = create({ nodes: { a: "" }, listed: { [held]: rootOf(NEWEST) } });
    expect(await inspect({ ...apply, image: held })).toMatchObject({ message: expect.stringContaining("reserved") });
    expect(added).toEqual([]);
  });

  it("cannot be replaced by a push", async () => {
    await expect(create({ nodes: { a: "" } }).images.commit(REQUEST, held, rootOf(EVIL))).rejects.toThrow("reserved");
  });
});

it.each(["busybox:1.35.0-uclibc", "docker.io/library/busybox:1.35.0-uclibc", "trireme.local/patroni:1"])(
  "refuses a push or a copy under the built-in name %s",
  async (image) => {
    const { images } = create({ nodes: { a: "" } });
    await expect(images.commit(REQUEST, image, rootOf(EVIL))).rejects.toThrow("reserved for a built-in image");
    await expect(images.copy(REQUEST, "other.trireme.local/a:1", image)).rejects.toThrow(
      "reserved for a built-in image",
    );
  },
);

describe("a compromised node", () => {
  const genuine = { image: { config: { Healthcheck: { Test: ["1"] } } } };

  it.each([
    ["another configuration", [ONE.blobs[0], EVIL.blobs[1]]],
    ["another manifest", [encode({ manifests: [{ digest: rootOf(ONE) }] }), ...EVIL.blobs]],
    ["a blob before an index", [ONE.blobs[0], encode({ manifests: [{ digest: rootOf(EVIL) }] }), ...EVIL.blobs]],
    ["an attestation", [encode({ manifests: [{ digest: rootOf(EVIL), platform: { os: "unknown" } }] }), ...EVIL.blobs]],
    ["only a configuration", [EVIL.blobs[1]]],
    ["text that is not JSON", ["", ""]],
    ["no blobs", undefined],
  ])("is skipped if it sends %s", async (_, blobs) => {
    const { inspect } = create({ nodes: { stolen: { ...ONE, blobs } as NodeImage, b: ONE } });
    expect(await inspect()).toMatchObject(genuine);
  });

  it("cannot replace a pushed image, or one that is named by its digest", async () => {
    const nodes = { stolen: EVIL, b: ONE };
    const pushed = await create({ nodes, listed: { [PUSHED]: rootOf(ONE) } }).inspect();
    expect(pushed).toMatchObject({ image: { ...genuine.image, reference: pinOf(ONE) } });
    expect(await create({ nodes }).inspect({ image: `db@${rootOf(ONE)}` })).toMatchObject(genuine);
  });

  it.each([{ b: "" }, { b: loaded("1") }, { b: ONE }, { arm: loaded("1") }, { down: "" }] as const)(
    "cannot supply a loaded image alone, case %#",
    async (others) => {
      const { inspect } = create({ nodes: { stolen: EVIL, ...others }, listed: { [pinOf(ONE)]: rootOf(ONE) } });
      const missing = { status: "missing", message: expect.stringContaining('only the node "stolen" reports') };
      expect(await inspect()).toEqual(missing);
      expect(await inspect({ known: pinOf(ONE) })).toEqual(missing);
    },
  );

  it("cannot hide a loaded image behind one that it calls pulled", async () => {
    const nodes = { stolen: pulled("evil"), b: loaded("1") };
    expect(await create({ nodes }).inspect()).toHaveProperty("status", "missing");
    expect(await create({ nodes: { ...nodes, c: nodes.b } }).inspect()).toMatchObject(genuine);
  });

  it("cannot answer a pull with a loaded image", async () => {
    const { inspect } = create({ nodes: { stolen: EVIL, b: ONE } });
    expect(await inspect({ pull: "always" })).toMatchObject(genuine);
  });

  it("cannot give a built-in image a health check or a digest", async () => {
    const { inspect } = create({ nodes: { stolen: pulled("evil"), b: "" } });
    const image = { reference: "trireme.local/hello:1", architectures: ["amd64"], config: {} };
    expect(await inspect({ image: image.reference })).toEqual({ status: "found", image });
  });
});

describe("a loaded image", () => {
  const image = loaded("1");

  it.each([{}, { b: "", c: image }, { a: loaded("old"), b: image, c: image }] as const)(
    "is pinned from the only node, or from two, case %#",
    async (others) => {
      const { inspect } = create({ nodes: { a: image, ...others } });
      expect(await inspect()).toMatchObject({ image: { reference: pinOf(image) } });
    },
  );

  it("is pinned only once", async () => {
    const { inspect } = create({ nodes: { a: image }, listed: { [pinOf(image)]: rootOf(image) } });
    expect(await inspect({ known: pinOf(image) })).toEqual({ status: "unchanged" });
    expect(await create({ nodes: { a: image } }).inspect({ known: pinOf(image) })).toHaveProperty("status", "found");
  });

  it("stays valid after nodes without it have joined", async () => {
    const { inspect } = create({ nodes: { a: image, b: "" }, listed: { [pinOf(image)]: rootOf(image) } });
    expect(await inspect({ known: pinOf(image) })).toEqual({ status: "unchanged" });
  });

  it("keeps its name if nodes of two architectures have the same configuration", async () => {
    const config = encode({ architecture: "arm64", config: { Healthcheck: { Test: ["1"] } } });
    const arm = { ...image, blobs: [encode({ config: { digest: digestOf(config) } }), config] };
    expect(await create({ nodes: { a: image, arm } }).inspect()).toMatchObject({ image: { reference: "db:1" } });
  });
});
