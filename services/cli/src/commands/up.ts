import { Command } from "commander";
import { pushArchive } from "../images/push-archive.ts";
import { readNodes } from "../images/push.ts";
import { withAdminClient } from "../local/api.ts";
import { type ClusterPlan, apiAddressOf, kubeconfigPath } from "../local/cluster-plan.ts";
import { buildImages, imageFolders, loadEverywhere } from "../local/folder-images.ts";
import { requireRoot, withClusterLock } from "../local/guards.ts";
import { up } from "../local/up.ts";
import type { ImageArchive } from "../machine/images.ts";
import { applyManifests, describeApplied, readManifests } from "../manifests/apply.ts";
import { waitAvailable } from "../manifests/availability.ts";
import type { ManifestObject } from "../manifests/parse.ts";
import { localUrls } from "../manifests/urls.ts";
import { type Progress, createProgress } from "../progress.ts";
import { type ClusterOption, collect, count, withCluster } from "./cluster-option.ts";

const FOLDER_HELP = `
If --file is a folder, its *.yaml, *.yml and *.json files are applied by name. If it contains a file
images.ts (see deploy/images/recipe.ts), the images that this file defines are built without a
registry and loaded onto every node. Nodes that join later copy them.`;

export function upCommand(): Command {
  const command = new Command("up")
    .description("start the local cluster, wait until it is ready, apply files and wait until they are available")
    .option("--small", "create one host that is both server and node; more can be added later")
    .option("--servers <n>", "number of servers in a new cluster (default 3)", count(1))
    .option("--nodes <n>", "number of nodes (default 3); more can be added later", count(0))
    .option("-f, --file <file>", "manifest, or folder of manifests, to apply; repeatable", collect)
    .addHelpText("after", FOLDER_HELP);
  return withCluster(command).action(
    async (options: ClusterOption & { servers?: number; nodes?: number; file?: string[] }) => {
      const progress = createProgress();
      await withClusterLock(options.cluster, async () => {
        // Report invalid manifests before starting a cluster.
        const files = options.file ?? [];
        const manifests = readManifests(files);
        requireRoot();
        const [plan, archives] = await Promise.all([up(options, progress), buildImages(imageFolders(files), progress)]);
        await loadEverywhere(plan, archives, progress);
        await listAsPushed(plan, archives, progress);
        process.stdout.write(`cluster ${plan.name} is ready at ${apiAddressOf(plan)}\n`);
        process.stdout.write(`export KUBECONFIG=${kubeconfigPath(plan)}\n`);
        if (manifests.length > 0) await applyAndWait(plan, manifests, progress);
      });
    },
  );
}

/** Registers loaded images as pushed, so that nodes that join later also fetch them. */
async function listAsPushed(plan: ClusterPlan, archives: readonly ImageArchive[], progress: Progress): Promise<void> {
  if (archives.length === 0) return;
  await withAdminClient(plan, async (client) => {
    const nodes = await readNodes(client);
    for (const { archive } of archives) {
      await pushArchive(archive, undefined, { client, nodes, progress }, () => {});
    }
  });
}

async function applyAndWait(
  plan: ClusterPlan,
  manifests: readonly ManifestObject[],
  progress: Progress,
): Promise<void> {
  await withAdminClient(plan, async (client) => {
    const applied = await applyManifests(client, manifests);
    for (const one of applied) process.stdout.write(`${describeApplied(one)}\n`);
    await waitAvailable(client, applied, progress);
    for (const url of await localUrls(plan, applied)) process.stdout.write(`${url}\n`);
  });
}
