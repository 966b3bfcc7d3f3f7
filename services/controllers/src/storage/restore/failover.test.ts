import { HOSTNAME_LABEL } from "@trireme/api";
import { FRESH_COPY, LOCAL_PATH_PROVISIONER, MAX_LOSS } from "@trireme/extensions";
import type { RecoveryFacts } from "@trireme/operations";
import { expect, it } from "vitest";
import { continuingVolumes } from "./failover.ts";

const node = (name: string, status: string) => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});
const fresh = (holder = "n2", fenceMs = 120_000) => ({
  [MAX_LOSS]: "2m",
  [FRESH_COPY]: JSON.stringify({ copy: { id: "0a", at: 0, bytes: 1, holder }, fenceMs, revision: 1 }),
});

/** Returns the volumes that continue after the loss of n1, where one pod mounts `a` and `b`. */
function continuing(annotations: Record<string, object>): string[] {
  const volumes = Object.entries(annotations).map(([name, own]) => ({
    metadata: {
      ...{ name, resourceVersion: "2", labels: { [HOSTNAME_LABEL]: "n1" } },
      annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...own },
    },
    spec: { claimRef: { namespace: "shop", name }, local: {}, nodeAffinity: {} },
    status: { phase: "Bound" },
  }));
  const mounts = ["a", "b"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const templates = [{ metadata: { namespace: "shop" }, spec: { volumes: mounts } }];
  const nodes = [node("n1", "Unknown"), node("n2", "True"), node("n3", "Unknown")];
  const facts = { nodes, volumes, templates, pods: [], claims: [], namespaces: [] } as unknown as RecoveryFacts;
  return continuingVolumes("n1", facts).map((group) => group.map(({ metadata }) => metadata.name).join(""));
}

it("continues the volumes of a pod together, and leaves all others", () => {
  expect(continuing({ a: fresh(), b: fresh(), c: {}, d: fresh() }).toSorted()).toEqual(["ab", "d"]);
  expect(continuing({ a: fresh(), b: {} })).toEqual([]);
});

it.each([
  ["without max_loss", { [FRESH_COPY]: fresh()[FRESH_COPY] }],
  ["from before a shorter max_loss", fresh("n2", 300_000)],
  ["on a node that is down", fresh("n3")],
  ["with a malformed record", { [MAX_LOSS]: "2m", [FRESH_COPY]: '{"copy":null,"fenceMs":1,"revision":1}' }],
])("continues from no copy %s", (_, a) => expect(continuing({ a })).toEqual([]));
