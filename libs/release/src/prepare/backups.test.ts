import { HOSTNAME_LABEL } from "@trireme/api";
import type { Conversion } from "@trireme/compose";
import { BACKUP_FOLDER } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Stored, fakeApi, node, settingsOf } from "../../testing/fake-api.ts";
import { mounting, objectOf } from "../../testing/projects.ts";
import { markSavedFolders } from "./folder-backups.ts";
import { missingBackups } from "./missing-backups.ts";

const claimRef = { namespace: "shop", name: "files" };

interface Folder {
  readonly isRead?: boolean;
  readonly isBorrowed?: boolean;
  readonly mark?: string;
  readonly on?: string;
  readonly spec?: object;
}

it.each<[string, Folder, [string | null, string]?]>([
  ["is written", { on: "b" }, ["true", "b"]],
  ["is marked already", { on: "b", mark: "true" }],
  ["is excluded by an administrator", { mark: "false" }],
  ["is only read", { isRead: true }],
  ["is no longer written", { isRead: true, mark: "true", on: "down" }, [null, "down"]],
  ["is borrowed", { isRead: true, isBorrowed: true }, ["true", "a"]],
  ["all nodes see, while its saver is down", { mark: "true", on: "down" }, ["true", "a"]],
  ["lies on a node that is down", { mark: "true", on: "down", spec: { nodeAffinity: {} } }],
  ["belongs to another project", { spec: { claimRef: { ...claimRef, namespace: "blog" } } }],
  ["has left the file", { mark: "true", spec: { claimRef: { ...claimRef, name: "old" } } }],
  ["has become a volume", { spec: { hostPath: undefined } }],
])("the mark and the saving node of a folder that %s", async (_, { isBorrowed, isRead, mark, on, spec }, expected?) => {
  const metadata = { name: "pv", annotations: { [BACKUP_FOLDER]: mark }, labels: { [HOSTNAME_LABEL]: on } };
  const persistentvolumes = [{ metadata, spec: { hostPath: { path: "/a" }, claimRef, ...spec } }];
  const { api, writes } = fakeApi({ persistentvolumes, nodes: [node("down", false), node("a"), node("b")] });
  const objects = [objectOf("Deployment", "web", { template: { spec: mounting("files", isRead) } })];
  const volumes = [{ claim: "files", folder: { isBorrowed } }, { claim: "old" }] as unknown as Conversion["volumes"];
  await markSavedFolders(api, { name: "shop", objects, volumes });
  const changed = expected && {
    annotations: { [BACKUP_FOLDER]: expected[0] },
    labels: { [HOSTNAME_LABEL]: expected[1] },
  };
  expect(writes.map(({ body }) => body)).toEqual(changed ? [{ metadata: changed }] : []);
});

it("keeps saving a folder that becomes read-only, while its old writer runs", async () => {
  const metadata = { name: "pv", annotations: { [BACKUP_FOLDER]: "true" }, labels: { [HOSTNAME_LABEL]: "a" } };
  const persistentvolumes = [{ metadata, spec: { hostPath: { path: "/a" }, claimRef } }];
  const { api, writes } = fakeApi({ persistentvolumes, nodes: [node("a")] });
  const volumes = [{ claim: "files", folder: {} }] as unknown as Conversion["volumes"];
  await markSavedFolders(api, { name: "shop", objects: [], volumes }, ["pv"]);
  expect(writes).toEqual([]);
  await markSavedFolders(api, { name: "shop", objects: [], volumes });
  expect(writes).toHaveLength(1);
});

it("marks no folder for a caller who may read neither volumes nor nodes", async () => {
  const { api, writes } = fakeApi({ persistentvolumes: "Forbidden", nodes: "Forbidden" });
  const volumes = [{ claim: "files", folder: {} }] as unknown as Conversion["volumes"];
  await markSavedFolders(api, { name: "shop", objects: [], volumes });
  expect(writes).toEqual([]);
});

const PEERS = settingsOf({ "backup.peers": "on" });
const SECOND_NODE = /until a second node is ready .*; run `tri backup enable REPOSITORY`$/;

it.each<[string, Stored, string[] | undefined, RegExp[]]>([
  ["one ready node and no repository", { ...PEERS, nodes: [node("a"), node("b", false)] }, undefined, [SECOND_NODE]],
  ["two ready nodes", { ...PEERS, nodes: [node("a"), node("b")] }, undefined, []],
  ["nodes that the caller may not read", { ...PEERS, nodes: "Forbidden" }, undefined, []],
  ["no namespace to check", { ...PEERS, nodes: [node("a")] }, [], []],
  ["no backups on nodes", { ...settingsOf({ "backup.peers": "off" }), nodes: [node("a")] }, undefined, []],
  [
    "a repository without the cluster's state",
    { ...settingsOf({ "backup.peers": "on", "backup.repository": "/backups" }), persistentvolumes: "Forbidden" },
    undefined,
    [/^cluster state has no backup; run `tri cluster backup`$/],
  ],
])("the warnings about backups with %s", async (_, stored, namespaces, expected) => {
  const warnings = await missingBackups(fakeApi(stored).api, 0, namespaces);
  expect(warnings).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
});

it("warns only of the volumes in the given namespaces", async () => {
  const metadata = { name: "pv", annotations: { [BACKUP_FOLDER]: "true" } };
  const persistentvolumes = [{ metadata, spec: { hostPath: { path: "/a" }, claimRef }, status: { phase: "Bound" } }];
  const { api } = fakeApi({ ...settingsOf({ "backup.peers": "off" }), persistentvolumes });
  const warnings = await Promise.all([undefined, ["shop"], ["blog"]].map((names) => missingBackups(api, 0, names)));
  expect(warnings.map(({ length }) => length)).toEqual([1, 1, 0]);
});
