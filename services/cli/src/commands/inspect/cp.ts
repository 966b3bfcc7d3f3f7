import { PODS } from "@trireme/api";
import { Command } from "commander";
import { isMember } from "@trireme/contracts";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { type Target, findResource, podsOf, resolveOne } from "../../kubectl/objects/resolve.ts";
import { type Scope, narrowed } from "../../kubectl/objects/scope.ts";
import { type ContainerOptions, chooseContainer, isRunningReplica } from "../../kubectl/pods/containers.ts";
import { download, upload } from "../../kubectl/pods/copy.ts";
import { copyFromBackup } from "../../projects/volumes/from-backup.ts";
import { withClient } from "../options/access-options.ts";
import { withContainer } from "../options/container-options.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const HELP = `
NAME is a service, a pod, KIND/NAME or NAMESPACE/POD. As with cp -r, an existing folder receives
a copy under the source's name, and FOLDER/. copies only the contents. A copy to a service goes
to all its running pods, or to its primary if it has standbys. Symbolic links are not copied out
of a container. The image must contain tar.`;

/** A local path with a colon must start with "." or "/". */
const REMOTE = /^([^./:][^:]*):(.+)$/s;

export function cpCommand(): Command {
  const command = new Command("cp")
    .description("copy files and folders to and from containers")
    .argument("<source>", "local path or NAME:PATH")
    .argument("<destination>", "NAME:PATH or local path")
    .option("-L, --follow-link", "copy the targets of symbolic links in the container")
    .option("--backup <id>", "copy out of this backup, or `latest`; NAME is a service or a volume")
    .addHelpText("after", HELP);
  return withScope(withContainer(command)).action(
    (
      source: string,
      destination: string,
      options: ScopeOptions & ContainerOptions & { followLink?: boolean; backup?: string },
    ) => {
      const from = REMOTE.exec(source);
      const to = REMOTE.exec(destination);
      if ((from === null) === (to === null))
        throw cliError("usage", "exactly one of source and destination must have the form NAME:PATH");
      const [, name = "", path = ""] = from ?? to ?? [];
      const { backup } = options;
      if (backup !== undefined) {
        if (from === null || (options.index ?? options.container) !== undefined)
          throw cliError("usage", "--backup needs NAME:PATH as the source, and excludes --index and --container");
        return withClient(options, (access) =>
          copyFromBackup(access, { ...options, backup, service: name, path, destination }),
        );
      }
      return inScope(options, async (scope) => {
        const { client } = scope;
        const target = await resolveRemote(scope, name);
        const first = await chooseContainer(client, target, options);
        if (from !== null) return download(client, first, path, destination, { followLink: options.followLink });
        const isSingle = options.index !== undefined || target.resource === PODS || isMember(first.pod);
        const pods = isSingle ? [first.pod] : (await podsOf(client, target)).filter(isRunningReplica);
        for (const pod of pods) await upload(client, { ...first, pod }, source, path);
        if (pods.length > 1) printNote(`Copied to ${pods.length} pods.`);
      });
    },
  );
}

async function resolveRemote(scope: Scope, text: string): Promise<Target> {
  const [prefix = "", name] = text.split("/");
  const isNamespace = name !== undefined && (await ignoreNotFound(findResource(scope.client, prefix))) === undefined;
  return isNamespace ? resolveOne(narrowed(scope, prefix), [name]) : resolveOne(scope, [text]);
}
