import {
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PROJECTBACKUPS,
  type PersistentVolumeClaim,
  type ProjectBackup,
  humanAge,
  isNodeReady,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { backUpProject, holdersOf } from "@trireme/operations";
import { Command } from "commander";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import { ignoreForbidden, selectedNamespace } from "../../kubectl/objects/scope.ts";
import { formatBytes } from "../../shared/progress.ts";
import { formatTable } from "../../shared/table.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

export const projectBackupCommands = (): Command[] => [nowCommand(), listCommand().alias("ls")];

const nowCommand = (): Command =>
  projectCommand("now", "back up all volumes of a project at one instant", async (client, project) => {
    await backUpProject(client, project, printLine, interruptible);
  });

const listCommand = (): Command =>
  projectCommand("list", "list the backups of a project", async (client, project) => {
    const { items } = await client.resource<ProjectBackup>(PROJECTBACKUPS, project).list();
    if (items.length === 0) return printLine(`no backups of ${project} found`);
    const createdAt = ({ metadata }: ProjectBackup): string => metadata.creationTimestamp!;
    const [claims, nodes] = await Promise.all([
      ignoreForbidden(client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, project).list()),
      ignoreForbidden(client.resource<Node>(NODES).list()),
    ]);
    const isDown = (name: string): boolean =>
      nodes !== undefined && !nodes.items.some((node) => node.metadata.name === name && isNodeReady(node));
    const rows = items
      .toSorted((a, b) => createdAt(b).localeCompare(createdAt(a)))
      .map((backup) => rowOf(backup, holdersOf(backup, claims?.items ?? []).find(isDown)));
    process.stdout.write(formatTable([["ID", "AGE", "CAUSE", "REVISION", "SIZE", "STATUS"], ...rows]));
  });

function rowOf({ metadata, spec, status = {} }: ProjectBackup, lostHolder: string | undefined): string[] {
  const { message = "", phase = "Pending", reason, revision, time, volumes = [] } = status;
  const state = lostHolder === undefined ? phase : `${phase}, but needs node ${lostHolder}, which is down`;
  return [
    metadata.name,
    humanAge(time ?? metadata.creationTimestamp, Date.now()),
    spec.cause ?? "",
    String(revision ?? "-"),
    phase === "Succeeded" ? formatBytes(volumes.reduce((sum, { bytes = 0 }) => sum + bytes, 0)) : "-",
    printable(reason ? `${phase}: ${message.split("\n")[0]}` : state),
  ];
}

function projectCommand(
  name: string,
  summary: string,
  run: (client: ApiClient, project: string) => Promise<void>,
): Command {
  const command = new Command(name)
    .description(summary)
    .argument("[project]", "the project (default: that of -n, of the kubeconfig, or of the current folder)");
  return withScope(command).action((given: string | undefined) => {
    const options = command.optsWithGlobals<ScopeOptions>();
    return withClient(options, async (access) => run(access.client, given ?? selectedNamespace(access, options)));
  });
}
