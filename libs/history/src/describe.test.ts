import type { Project } from "@trireme/api";
import { NAME_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { Change } from "./changes.ts";
import { groupByCommand } from "./commands.ts";
import { describeEntry } from "./describe.ts";

const GROUPS: Record<string, string> = { Deployment: "apps/v1", Project: "trireme.dev/v1" };
let revision = 0;

function change(verb: Change["verb"], kind: string, name: string, more: Partial<Change> = {}): Change {
  const object = {
    apiVersion: GROUPS[kind] ?? "v1",
    kind,
    resource: `${kind.toLowerCase()}s`,
    namespace: "shop",
    name,
    uid: name,
  };
  const labels = kind === "Deployment" || kind === "Service" ? { [NAME_LABEL]: name } : {};
  const entry = { id: String(++revision), revision, time: 0, user: "ann", bySystem: false, fields: [], owners: [] };
  return { type: "change", ...entry, verb, object, labels, ...more };
}

const command = { id: "1", name: "tri apply" };
const release = "u/2";
const ENV = "spec.template.spec.containers[0].env[1].value";
const APPLY = [
  change("create", "Secret", "tri.revision.3", { command }),
  change("update", "Project", "shop", { command, release }),
  change("create", "ConfigMap", "web-files-1", { release }),
  change("update", "Service", "web", { release, fields: ["spec.ports[0]"] }),
  change("update", "Deployment", "web", { release, fields: [ENV] }),
  change("update", "Deployment", "web", { release, fields: [ENV] }),
];
const revisions = [
  { revision: 1, generation: 1, outcome: "good", changes: ["web: new"] },
  { revision: 2, generation: 2, outcome: "failed", changes: ["web: environment MODE changed"] },
  { revision: 3, generation: 2, outcome: "good", cause: "rollback to 1" },
];
const PROJECT = { metadata: { uid: "u" }, status: { revisions } } as unknown as Project;

const rows = (changes: Change[], projects = [PROJECT]) =>
  groupByCommand(changes).map((entry) => describeEntry(entry, projects));

it("describes a failed release and its rollback in one row", () => {
  expect(rows(APPLY)).toMatchObject([{ text: "web: environment MODE changed", outcome: "failed, rollback to 1" }]);
});

it("begins with the commit of a release", () => {
  const entry = { ...revisions[1], commit: "1a2b3c4d5e", commitSubject: "Fix the cart", branch: "main" };
  const project = { ...PROJECT, status: { revisions: [entry] } } as Project;
  expect(rows(APPLY, [project])[0]!.text).toBe("Fix the cart (1a2b3c4 on main); web: environment MODE changed");
});

it("names the keys of the file once the revision has expired", () => {
  expect(rows(APPLY, [])).toMatchObject([{ text: "web: environment changed", outcome: undefined }]);
});

it("lists the services and volumes that the client's plan omits", () => {
  const hidden = [
    change("create", "Deployment", "miner", { release }),
    change("delete", "PersistentVolumeClaim", "data", { release }),
  ];
  expect(rows([...APPLY, ...hidden])[0]!.text).toBe("web: environment MODE changed; miner: new; volume data: removed");
});

it.each([
  ["web: environment changed", "Deployment", [ENV]],
  ["web: replicas changed", "Deployment", ["spec.replicas"]],
  ["web: stopped", "Deployment", ["metadata.annotations[trireme.dev/stopped]", "spec.replicas"]],
  ["web: restarted", "Deployment", ["spec.template.metadata.annotations[kubectl.kubernetes.io/restartedAt]"]],
  ["configmap web: data changed", "ConfigMap", ["data.A", "data.B"]],
])("describes a change by hand as %s", (text, kind, fields) => {
  expect(rows([change("update", kind, "web", { fields, command: { id: "2", name: "tri stop" } })])).toMatchObject([
    { text },
  ]);
});
