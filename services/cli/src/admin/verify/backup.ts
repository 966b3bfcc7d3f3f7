/** A backup of a volume of the project to the cluster's destinations, and its restore. */
import { DEPLOYMENTS, type Deployment, PERSISTENTVOLUMECLAIMS, type PersistentVolumeClaim } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { backUpProject, readRestorePlan, restoreProject } from "@trireme/operations";
import { type CheckResult, fail, ok, skip } from "../../shared/doctor/result.ts";
import type { Cluster } from "./cluster.ts";
import { CONTAINER, PROJECT, readyPod, runIn } from "./project.ts";

/** The name of the volume and of the service that mounts it. */
const DATA = "data";
/** Small, since the destinations keep the backup. */
const WRITE = "head -c 262144 /dev/urandom >/data/file";
const CHECKSUM = "sha256sum /data/file";

export async function checkBackup(cluster: Cluster): Promise<CheckResult[]> {
  const { client, settings, signal } = cluster;
  const destinations = [
    ...(settings["backup.peers"] === "on" ? ["another node"] : []),
    ...(settings["backup.repository"] === "" ? [] : [settings["backup.repository"]]),
  ].join(" and ");
  if (destinations === "")
    return [skip("backup and restore", "backups are not enabled; run `tri backup enable` on a server")];
  await deployData(cluster);
  const pod = await readyPod(cluster, DATA);
  const saved = await runIn(cluster, pod, `${WRITE}\n${CHECKSUM}`);
  let backup: string;
  try {
    backup = (await backUpProject(client, PROJECT, () => {})).metadata.name;
  } catch (thrown) {
    const remedy = `check that the cluster can reach and write ${destinations}; \`tri backup status\` has the details`;
    return [fail("backup", errorFrom(thrown).message, remedy), skip("restore", "it needs a backup")];
  }
  await runIn(cluster, pod, WRITE);
  const { spec } = await readRestorePlan(client, PROJECT, { backup });
  signal.throwIfAborted();
  await restoreProject(client, PROJECT, spec, () => {});
  const restored = await runIn(cluster, await readyPod(cluster, DATA), CHECKSUM);
  return [
    ok("backup", `a volume on ${pod.spec.nodeName} was saved to ${destinations}`),
    restored === saved
      ? ok("restore", "the overwritten volume has its saved content again")
      : fail("restore", "the restored content is not the saved one", "do not rely on the backups, and report this bug"),
  ];
}

async function deployData({ client }: Cluster): Promise<void> {
  const metadata = { name: DATA };
  const labels = { app: DATA };
  await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, PROJECT).create({
    metadata,
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "16Mi" } } },
  });
  const spec = {
    automountServiceAccountToken: false,
    containers: [{ ...CONTAINER, volumeMounts: [{ name: DATA, mountPath: "/data" }] }],
    volumes: [{ name: DATA, persistentVolumeClaim: { claimName: DATA } }],
  };
  await client.resource<Deployment>(DEPLOYMENTS, PROJECT).create({
    metadata,
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
}
