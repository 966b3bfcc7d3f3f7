/** Goal: `tri cluster verify` deletes no namespace but its own. */
import { type KubeObject, NAMESPACES } from "@trireme/api";
import { afterAll, expect, it } from "vitest";
import { PROJECT, createProject, removeProject } from "../../services/cli/src/admin/verify/project.ts";
import { startCluster } from "./cluster.ts";

const { client, stop } = await startCluster();
afterAll(stop);
const namespaces = client.resource<KubeObject>(NAMESPACES);

it("replaces the project of an earlier run, which then cannot remove the new one", async () => {
  const earlier = await createProject(client);
  const later = await createProject(client);
  await removeProject(client, earlier);
  expect((await namespaces.get(PROJECT)).metadata.deletionTimestamp).toBeUndefined();
  await removeProject(client, later);
});

it("leaves a user's namespace of the same name", async () => {
  const { metadata } = await namespaces.create({ metadata: { name: PROJECT } });
  await expect(createProject(client)).rejects.toThrow("was not created by this command");
  expect((await namespaces.get(PROJECT)).metadata).toEqual(metadata);
});
