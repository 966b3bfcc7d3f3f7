import type { Node, Resource } from "@trireme/api";
import { type ErrorCode, ManualClock, TriremeError } from "@trireme/base";
import type { InspectRequest, NodeInspectRequest, NodeInspection } from "@trireme/extensions";
import { silentLogger as log } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { ProjectImages, type ProjectImagesParts } from "./project-images.ts";
import { checkRoomFor } from "./pushed-list.ts";

const digestOf = (digit: string): string => `sha256:${digit.repeat(64)}`;
const PUSHED = "shop.trireme.local/db:1";
const REQUEST = { namespace: "shop", signal: new AbortController().signal };

interface Cluster {
  /** By node: the digest of its `db:1`, "" if it has none, or its error. */
  readonly nodes: Readonly<Record<string, string | { readonly fails: ErrorCode }>>;
  readonly runsOn?: string;
  /** The response of the node `stolen`. */
  readonly forged?: NodeInspection;
  /** The digest of the namespace's pushed `db:1`. */
  readonly pushed?: string;
}

function create({ nodes, runsOn, forged, pushed }: Cluster) {
  const sent: string[] = [];
  const status = { conditions: [{ type: "Ready", status: "True" }], nodeInfo: { architecture: "amd64" } };
  const objects = {
    cachedIn: ({ resource }: Resource) =>
      resource === "nodes"
        ? Object.keys(nodes).map((name) => ({ metadata: { name }, status }))
        : [{ spec: { nodeName: runsOn, containers: [{ image: "db:1" }] } }],
    cachedOrFresh: async () => ({
      object: { metadata: { uid: "u" }, imagePullSecrets: [{ name: "login" }], type: "kubernetes.io/dockercfg" },
    }),
  };
  const post = async ({ metadata: { name } }: Node, path: string, body: string) => {
    expect(path).toContain("namespace=shop&uid=u");
    const { policy, secrets } = JSON.parse(body) as NodeInspectRequest;
    const local = nodes[name]!;
    sent.push(`${name} ${policy}${secrets.length > 0 ? " with secrets" : ""}`);
    if (name === "stolen") return forged;
    if (pushed) return { status: "found", image: { reference: PUSHED }, manifest: pushed };
    if (typeof local !== "string") throw new TriremeError(local.fails, name);
    if (policy === "Never" && local === "") return { status: "missing", message: "" };
    return { status: "found", image: { reference: `db:1@${policy === "Never" ? local : digestOf("f")}` } };
  };
  const list = { read: async () => new Map(pushed ? [[PUSHED, pushed]] : []) };
  const parts = { objects, list, post, clock: new ManualClock(), log };
  const images = new ProjectImages(parts as unknown as ProjectImagesParts);
  const inspect = (wanted: Partial<InspectRequest> = {}) =>
    images.inspect(REQUEST, { image: "db:1", pull: "missing", ...wanted });
  return { inspect, sent };
}

describe("an inspection", () => {
  it("returns the version that the namespace already runs", async () => {
    const { inspect } = create({ nodes: { a: digestOf("1"), b: digestOf("2") }, runsOn: "b" });
    expect(await inspect()).toMatchObject({ image: { reference: `db:1@${digestOf("2")}` } });
  });

  it("pulls on one working node if none has the image, and sends pull secrets only with the pull", async () => {
    const { inspect, sent } = create({ nodes: { a: { fails: "MethodNotAllowed" }, b: "", c: "" } });
    expect(await inspect()).toMatchObject({ image: { reference: `db:1@${digestOf("f")}` } });
    expect(sent.filter((one) => !one.startsWith("a"))).toEqual(["b Never", "c Never", "b IfNotPresent with secrets"]);
  });

  it.each([
    ["another image", `evil.example/db@${digestOf("e")}`, undefined, `db:1@${digestOf("1")}`],
    ["another digest than the pushed one", PUSHED, digestOf("1"), `${PUSHED}-sha256.111111111111`],
  ])("skips a node that reports %s", async (_, reference, pushed, expected) => {
    const image = { reference, architectures: [], config: {} };
    const forged = { status: "found", image, manifest: digestOf("e") } as const;
    const { inspect } = create({ nodes: { stolen: "", b: digestOf("1") }, forged, ...(pushed && { pushed }) });
    expect(await inspect({ dryRun: true })).toMatchObject({ image: { reference: expected } });
  });

  it("needs no node for a pinned digest, unless it must pull", async () => {
    const { inspect } = create({ nodes: {} });
    const known = `db:1@${digestOf("1")}`;
    expect(await inspect({ known })).toEqual({ status: "unchanged" });
    for (const wanted of [{ known, pull: "always" }, { known: `other:1@${digestOf("1")}` }] as const) {
      await expect(inspect(wanted)).rejects.toThrow("no node of the cluster is Ready");
    }
  });

  it("reports an older release only if all nodes run one", async () => {
    const old = { fails: "MethodNotAllowed" } as const;
    await expect(create({ nodes: { a: old } }).inspect()).rejects.toMatchObject({ code: "MethodNotAllowed" });
    const { inspect } = create({ nodes: { a: { fails: "ServiceUnavailable" }, b: old } });
    await expect(inspect()).rejects.toMatchObject({ code: "ServiceUnavailable" });
  });
});

it("limits the names of one namespace, and of all", () => {
  const listOf = (count: number, nameOf: (i: number) => string) =>
    new Map(Array.from({ length: count }, (_, i) => [nameOf(i), ""]));
  const full = listOf(300, (i) => `shop.trireme.local/web:${i}`);
  expect(() => checkRoomFor("shop.trireme.local/web:new", full)).toThrow("has 300 images");
  for (const name of ["shop.trireme.local/web:1", "other.trireme.local/web:new"]) checkRoomFor(name, full);
  const many = listOf(7000, (i) => `p${i}.trireme.local/web:1`);
  expect(() => checkRoomFor("shop.trireme.local/web:1", many)).toThrow("is full");
});
