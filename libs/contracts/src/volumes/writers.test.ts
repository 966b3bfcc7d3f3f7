/** Goal: the rules for who may write a volume, or a folder of a machine. */
import * as api from "@trireme/api";
import { describe, expect, it } from "vitest";
import {
  adviseHandover,
  findRival,
  heldFolders,
  isExclusiveClaim,
  overlappingFolders,
  writesClaim,
} from "./folder-owners.ts";
import { projectFolders } from "./folders.ts";
import { exclusiveVolumes, formatSecondServers, secondServersOn } from "./writers.ts";

/** A workload that mounts the claim `data` and the host path `/host`. */
function workload(
  image: string,
  { kind = "Deployment", mount = {}, annotations = {}, own = {}, spec = {} } = {},
): api.KubeObject {
  const volumeMounts = [
    { name: "d", mountPath: "/data", ...mount },
    { name: "h", mountPath: "/h" },
  ];
  const volumes = [
    { name: "d", persistentVolumeClaim: { claimName: "data" } },
    { name: "h", hostPath: { path: "/host" } },
  ];
  const template = { metadata: { annotations }, spec: { containers: [{ name: "c", image, volumeMounts }], volumes } };
  return { kind, metadata: { name: "w", annotations: own }, spec: { template, ...spec } } as api.KubeObject;
}

const COMPOSE = { [api.WARM_UP_SECONDS]: "0" };
const RECREATE = { strategy: { type: "Recreate" } };

it.each([
  ["postgres", {}, ["data"]],
  ["postgres", { mount: { readOnly: true } }, []],
  ["postgres", { mount: { subPathExpr: "$(POD)" } }, []],
  ["postgres", { own: { [api.WRITERS]: "many" } }, []],
  ["postgres", { spec: { volumeClaimTemplates: [{}] } }, []],
  ["web", { own: { [api.WRITERS]: "one" } }, ["data", "/host"]],
  ["web", { annotations: { [api.ANONYMOUS_VOLUMES]: "" } }, ["data", "/host"]],
  ["web", { spec: RECREATE }, []],
  ["web", { annotations: COMPOSE }, []],
  ["web", { annotations: COMPOSE, spec: RECREATE }, ["data"]],
  ["web", { annotations: COMPOSE, kind: "StatefulSet" }, ["data"]],
])("a workload of %s with %j has the exclusive volumes %j", (image, options, expected) => {
  expect(exclusiveVolumes(workload(image, options))).toEqual(expected);
});

it("reads the second servers that a node reports, and drops malformed entries", () => {
  const servers = [
    { pod: "p", volume: "v", pid: 7, container: "0123456789ab" },
    { pod: "q", volume: "v", pid: 8, otherPod: "o" },
  ];
  const annotations = { [api.SECOND_SERVERS]: `${formatSecondServers(servers.toReversed())},p/v/9/;reboot/` };
  expect(secondServersOn({ metadata: { name: "n", annotations } })).toEqual(servers);
});

describe("a folder of a machine", () => {
  const on = (...values: string[]) => ({ matchExpressions: [{ key: api.HOSTNAME_LABEL, operator: "In", values }] });
  const folder = (metadata = {}, spec = {}, phase = "Bound"): api.PersistentVolume => ({
    metadata: { name: "pv", ...metadata },
    spec: { hostPath: { path: "/srv/a" }, claimRef: { namespace: "shop", name: "data", uid: "c" }, ...spec },
    status: { phase },
  });
  const pinned = (...nodeSelectorTerms: object[]) =>
    folder({ labels: { [api.HOSTNAME_LABEL]: "n1" } }, { nodeAffinity: { required: { nodeSelectorTerms } } });
  const READ_ONLY = { annotations: { [api.READ_ONLY_FOLDER]: "true" } };
  const RESERVED = { claimRef: { namespace: "shop", name: "data" } };
  const { mounts, source } = api.VOLUME_ANNOTATIONS;
  const claim = (annotations = {}) => ({ kind: "PersistentVolumeClaim", metadata: { name: "data", annotations } });

  it.each([
    ["bound", folder(), ["all"]],
    ["released", folder({}, {}, "Released"), []],
    ["reserved", folder({}, RESERVED), ["all"]],
    ["reserved and being deleted", folder({ deletionTimestamp: "now" }, RESERVED), []],
    ["without a claim", folder({}, { claimRef: undefined }), []],
    ["read-only", folder(READ_ONLY), []],
    ["a local volume", folder({}, { hostPath: undefined, local: { path: "/l" } }), []],
    ["on one node", pinned(on("n1")), ["n1"]],
    ["on two nodes", pinned(on("n1", "n2")), ["all"]],
    ["on either of two nodes", pinned(on("n1"), on("n2")), ["all"]],
  ])("is held on the right nodes if it is %s", (_, volume, nodes) => {
    expect(heldFolders([volume]).map(({ node = "all" }) => node)).toEqual(nodes);
  });

  it.each([
    [{ path: "/srv/a/" }, 1],
    [{ path: "/srv" }, 1],
    [{ path: "/link/a/b", node: "n1" }, 1],
    [{ path: "/srv/ab" }, 0],
    [{ path: "/srv/a", node: "n2" }, 0],
    [{ path: "/srv/a", project: "shop" }, 0],
  ])("%j overlaps %d folders of other projects", (ours, count) => {
    const realPath = (path: string): string => path.replace("/link", "/srv");
    expect(
      overlappingFolders({ project: "blog", claim: "c", ...ours }, heldFolders([pinned(on("n1"))]), realPath),
    ).toHaveLength(count);
  });

  it.each([
    ["is within the project", [claim({ [source]: "folder:./data" })], true],
    ["is beside the project", [claim({ [source]: "folder:../data" }), workload("web")], false],
    ["is a file with mounts", [claim({ [source]: "file:./db", [mounts]: "" })], true],
    ["is a file without mounts", [claim({ [source]: "file:./db" })], false],
    ["has the data of a database", [claim(), workload("postgres")], true],
    ["has the settings of a database", [claim(), workload("postgres", { mount: { mountPath: "/etc/pg" } })], false],
    ["has no claim", [workload("postgres")], false],
  ])("belongs to one project or not if it %s", (_, objects, expected) => {
    expect(isExclusiveClaim("data", objects)).toBe(expected);
    expect(findRival(false, heldFolders([folder()]), () => objects) !== undefined).toBe(expected);
  });

  it("excludes a second writer if either is marked as exclusive", () => {
    const held = heldFolders([folder(), folder({ annotations: { [api.EXCLUSIVE_FOLDER]: "true" } })]);
    expect([true, false].map((isExclusive) => findRival(isExclusive, held, () => []))).toEqual(held);
  });

  it("is written only through a writable mount", () => {
    expect([false, true].map((readOnly) => writesClaim([workload("web", { mount: { readOnly } })], "data"))).toEqual([
      true,
      false,
    ]);
  });

  it("is handed over by deleting its claim, or its volume if it was never bound", () => {
    expect(heldFolders([folder(), folder({}, RESERVED)]).map((one) => adviseHandover(one).match(/`.*?`/g))).toEqual([
      ["`tri down -p shop`", "`tri delete volume data -p shop`"],
      ["`tri delete pv pv`"],
    ]);
  });

  it("is listed for its project, with its node if it has an affinity", () => {
    const shared = folder({ ...READ_ONLY, name: "a", labels: { [api.HOSTNAME_LABEL]: "n1" } });
    const others = [folder({}, { claimRef: { namespace: "blog" } }), folder({}, { hostPath: undefined })];
    expect(projectFolders("shop", [pinned(on("n1")), shared, ...others])).toEqual([
      { volumeName: "a", path: "/srv/a", readOnly: true },
      { volumeName: "pv", path: "/srv/a", readOnly: false, node: "n1" },
    ]);
  });
});
