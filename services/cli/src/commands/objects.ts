import { Command } from "commander";
import { withAdminClient } from "../local/api.ts";
import { readCluster } from "../local/state.ts";
import { applyManifests, describeApplied, readManifests } from "../manifests/apply.ts";
import { type ClusterOption, collect, withCluster } from "./cluster-option.ts";

export function objectCommands(): Command[] {
  return [applyCommand()];
}

function applyCommand(): Command {
  const command = new Command("apply")
    .description("apply manifests")
    .requiredOption("-f, --file <file>", "manifest or folder to apply, - for stdin; repeatable", collect);
  return withCluster(command).action(async (options: ClusterOption & { file: string[] }) => {
    const manifests = readManifests(options.file);
    const applied = await withAdminClient(readCluster(options.cluster), (client) => applyManifests(client, manifests));
    for (const one of applied) process.stdout.write(`${describeApplied(one)}\n`);
  });
}
