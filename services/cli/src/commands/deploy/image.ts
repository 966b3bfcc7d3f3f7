import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { TriremeError } from "@trireme/base";
import { type ApiClient, isPushedImage, listPushedImages, removePushedImage } from "@trireme/client";
import { isImageName, projectImageName, projectOfImage, referenceOf } from "@trireme/contracts";
import { type Machine, isNode, readHostFile } from "@trireme/machine";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { requireRootFor } from "../../shared/doctor/root.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { ImageApi } from "../../projects/images/image-api.ts";
import {
  defaultTarget,
  isImageAdministrator,
  namesInArchive,
  projectTarget,
  pushArchive,
} from "../../projects/images/push-archive.ts";
import type { PushResult } from "../../projects/images/push.ts";
import { type Source, withSource } from "../../projects/images/sources.ts";
import { buildImages, imageFolders } from "../../lab/local/folder-images.ts";
import { holdFileOf } from "../../lab/local/processes.ts";
import { readCluster } from "../../lab/local/state.ts";
import { importImages } from "../../shared/host/images.ts";
import { selectedNamespace } from "../../kubectl/objects/scope.ts";
import { type Progress, createProgress, formatBytes } from "../../shared/progress.ts";
import { withClient } from "../options/access-options.ts";
import { type ClusterOption, dataDirOption, withCluster } from "../options/cluster-option.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

const PUSH_HELP = `
Sends only the layers that no node has; the nodes copy them from each other. Pods use a pushed image
without a registry, whatever their imagePullPolicy, even on nodes that join later.

Examples:
  tri image push shop:1                      an image of docker or podman
  tri image push shop.tar                    an archive (OCI, docker save), also compressed with gzip
  docker save shop:1 | tri image push -
  tri image push build.tar --name shop:1     for archives without a name
  tri image push deploy/examples/shop        runs the folder's images.ts, which builds its images

With -n, only that project can use the image. Without it, an administrator pushes for all projects,
and other users push for their own.`;

/** `image push`, `ls`, `rm` and `load`. */
export function imageCommand(): Command {
  return new Command("image")
    .description("manage container images")
    .addCommand(pushCommand())
    .addCommand(listCommand())
    .addCommand(removeCommand())
    .addCommand(loadCommand());
}

interface PushCommandOptions extends ScopeOptions {
  readonly name?: string;
}

function pushCommand(): Command {
  const command = new Command("push")
    .description("push images to all nodes of a cluster, without a registry")
    .argument("<image...>", "docker or podman image, archive, folder, or - for an archive on stdin")
    .option("--name <name>", "name of the image in the cluster (default: its own name)")
    .addHelpText("after", PUSH_HELP);
  return withScope(command).action(async (sources: string[], options: PushCommandOptions) => {
    const { name, namespace } = options;
    if (name !== undefined && !isImageName(name)) throw new TriremeError("BadRequest", `--name "${name}" is invalid`);
    await withClient(options, async (access) => {
      const { client } = access;
      const progress = createProgress();
      const target = await (namespace === undefined
        ? defaultTarget(client, () => selectedNamespace(access, options), progress)
        : projectTarget(client, namespace, progress));
      const pushed: string[] = [];
      const push = (source: Source): Promise<void> =>
        pushArchive(source.path, name ?? source.name, target, (own, result) => {
          pushed.push(own);
          process.stdout.write(describe(target.namespace ? `${own} for ${target.namespace}` : own, result));
        });
      for (const source of sources) {
        const built = await buildImages(imageFolders([source]), progress);
        for (const { archive } of built) await push({ path: archive });
        if (built.length === 0) await withSource(source, push);
      }
      if (target.namespace === undefined) await noteOverrides(client, pushed, progress);
    });
  });
}

/** Returns the images of the selected project, or undefined if an administrator selects none. */
async function projectImages(access: Access, { namespace }: ScopeOptions): Promise<ImageApi | undefined> {
  if (namespace === undefined && (await isImageAdministrator(access.client))) return undefined;
  return new ImageApi(access.client, selectedNamespace(access, { namespace }));
}

/** Names the projects whose own images take precedence over those that were just pushed. */
async function noteOverrides(client: ApiClient, images: readonly string[], progress: Progress): Promise<void> {
  for (const { image: name } of await listPushedImages(client)) {
    const project = projectOfImage(name);
    const image = images.find((one) => project && !projectOfImage(one) && projectImageName(project, one) === name);
    if (image !== undefined) progress.note(`${project} keeps its own ${image}; to replace it, push with -p ${project}`);
  }
}

function describe(name: string, { failures, layers, nodes, sentBytes, sentLayers }: PushResult): string {
  const count = `${nodes} ${nodes === 1 ? "node" : "nodes"}`;
  const lines = failures.map(({ node, reason }) => `  ${node} will copy it when a pod needs it (${reason})\n`);
  return `pushed ${name} (${sentLayers} of ${layers} layers, ${formatBytes(sentBytes)}) to ${count}\n${lines.join("")}`;
}

function listCommand(): Command {
  const command = new Command("ls").description("list the images that all nodes hold, with their digests");
  return withScope(command).action(async (options: ScopeOptions) => {
    const images = await withClient(options, async (access) => {
      const own = await (await projectImages(access, options))?.list();
      return (
        own?.images ?? (await listPushedImages(access.client)).map(({ image, digest }) => ({ name: image, digest }))
      );
    });
    for (const line of images.map(({ name, digest }) => `${name}  ${digest}\n`).toSorted()) process.stdout.write(line);
  });
}

function removeCommand(): Command {
  const command = new Command("rm")
    .description("remove pushed images from each node once no container uses them")
    .argument("<image...>", "as listed by `image ls`");
  return withScope(command).action(async (images: string[], options: ScopeOptions) => {
    await withClient(options, async (access) => {
      const project = await projectImages(access, options);
      for (const image of images) {
        const name = referenceOf(image);
        if (project !== undefined) await project.remove(image);
        else if (await isPushedImage(access.client, name)) await removePushedImage(access.client, name);
        else throw new TriremeError("NotFound", `${image} was not pushed`, { fix: "see `tri image ls`" });
        process.stdout.write(`removed ${image} from the list; each node deletes it once no container uses it\n`);
      }
    });
  });
}

const LOAD_HELP = `
Needs no API server. With --cluster, or if --data-dir contains no node, the images are loaded onto
every node of the local cluster. Use tri image push to reach all nodes of any cluster.`;

interface LoadOptions extends ClusterOption {
  readonly dataDir: string;
}

function loadCommand(): Command {
  const load = new Command("load")
    .description("load image archives (OCI or docker) onto the nodes on this machine")
    .argument("<file...>", "as written by docker save, skopeo copy, buildah push, ...")
    .addOption(dataDirOption())
    .addHelpText("after", LOAD_HELP);
  return withCluster(load).action(async (files: string[], options: LoadOptions) => {
    requireRootFor("loading images");
    const missing = files.filter((file) => !existsSync(file));
    if (missing.length > 0)
      throw cliError("file-not-found", `no such file: ${missing.join(", ")}`, { place: missing[0] });
    const nodes = nodesOnMachine(options, load.getOptionValueSource("cluster") === "cli");
    const progress = createProgress();
    for (const file of files) {
      await withSource(file, async ({ path }) => {
        const names = await namesInArchive(path);
        await Promise.all(nodes.map((node) => progress.step(node.name, () => importImages(node, resolve(path)))));
        for (const name of names) {
          process.stdout.write(`${name}: loaded onto ${nodes.map((node) => node.name).join(", ")}\n`);
        }
      });
    }
  });
}

/** Returns the node of this machine, or the running nodes of a local cluster. */
function nodesOnMachine({ cluster, dataDir }: LoadOptions, isLocal: boolean): Pick<Machine, "name" | "dir">[] {
  const file = isLocal ? undefined : readHostFile(dataDir);
  if (file === undefined) return readCluster(cluster).nodes.filter((node) => !existsSync(holdFileOf(node)));
  if (isNode(file)) return [{ name: file.name, dir: resolve(dataDir) }];
  throw new TriremeError("BadRequest", `server "${file.name}" runs no pods`, { fix: "use tri image push" });
}
