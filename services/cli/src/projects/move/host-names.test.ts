import { Readable } from "node:stream";
import type { KubeObject } from "@trireme/api";
import { expect, it } from "vitest";
import type { DockerContainer } from "../volumes/docker.ts";
import { checkHostNames, namesLostOnCluster, namesLostUnderDocker } from "./host-names.ts";

const ID = "0123456789ab";

const container = (hostname: string) =>
  ({ hostname, labels: { "com.docker.compose.service": "queue" } }) as unknown as DockerContainer;

const workload = (kind: string, hostname?: string) =>
  ({ kind, metadata: { name: "queue" }, spec: { template: { spec: { hostname } } } }) as KubeObject;

function copy(type: string, path: string, lost = namesLostOnCluster([container(ID)], [])): Promise<unknown[]> {
  return Readable.from(checkHostNames(Readable.from([{ type, path }]), lost)).toArray();
}

it("fails a copy after which a service would not find its folder", async () => {
  await expect(copy("directory", `mnesia/rabbit@${ID}`)).rejects.toThrow(`queue has data in mnesia/rabbit@${ID}`);
});

it("copies other folders, and a file such as a mail", async () => {
  expect(await copy("directory", "mnesia/rabbit@chosen")).toHaveLength(1);
  expect(await copy("file", `cur/1.${ID}`)).toHaveLength(1);
});

it("ignores a folder that only ends with a pod's name", async () => {
  const lost = namesLostUnderDocker([workload("StatefulSet")], []);
  expect(await copy("directory", "backup-queue-0", lost)).toHaveLength(1);
  await expect(copy("directory", "rabbit@queue-0", lost)).rejects.toThrow("queue has data in rabbit@queue-0");
});

it("loses a container's name on the cluster unless the compose file has it", () => {
  expect(namesLostOnCluster([container(ID)], [{ containers: [] }])).toMatchObject([{ hostname: ID }]);
  expect(namesLostOnCluster([container(ID)], [{ containers: [], hostname: ID }])).toEqual([]);
  expect(namesLostOnCluster([container("chosen")], [])).toEqual([]);
});

it("loses a pod's name under Docker unless a container has it", () => {
  expect(namesLostUnderDocker([workload("StatefulSet")], [container(ID)])).toMatchObject([{ hostname: "queue-0" }]);
  expect(namesLostUnderDocker([workload("StatefulSet")], [container("queue-0")])).toEqual([]);
  expect(namesLostUnderDocker([workload("StatefulSet", "chosen"), workload("Deployment")], [])).toEqual([]);
});
