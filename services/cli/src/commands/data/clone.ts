import {
  CLONE_ALLOWANCES,
  INGRESSES,
  type KubeObject,
  PROJECTCLONES,
  type ProjectClone,
  type ProjectCloneSpec,
  SERVICES,
  formatTime,
  isConditionTrue,
  jsonEqual,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { dnsLabel } from "@trireme/compose";
import { copyMarkFor, expiryOf } from "@trireme/contracts";
import { Command, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { parseDuration, parseMoment } from "../../shared/access/duration.ts";
import { deleteClone } from "../../projects/clones/copies.ts";
import { awaitClone, cloneError, timeoutOption } from "../../projects/clones/follow.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { publishedUrls } from "../../kubectl/manifests/urls.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { type Progress, createProgress } from "../../shared/progress.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { applyFiles, readFiles } from "../deploy/apply.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { collect } from "../options/cluster-option.ts";

const HELP = `
The copy has the project's secrets, the data of one backup, and the revision that ran at that time.
Each host name gets the copy's name as a prefix, and each published port another number. Services
lose their privileges on the node.
It cannot open connections to the outside, runs no schedules and orders no certificates, unless
--allow names these. Repeating the command renews --ttl; \`tri down -p NAME\` removes the copy.`;

interface CloneOptions extends AccessOptions {
  readonly at?: number;
  readonly ttl: number;
  readonly timeout: number;
  readonly allow?: string[];
  readonly file?: string[];
}

export function cloneCommand(): Command {
  const ttl = new Option("--ttl <duration>", "time after which the copy is removed with its data");
  const command = new Command("clone")
    .description("start an isolated copy of a project from its backups")
    .argument("<project>", "the project to copy", (text) => dnsLabel(text))
    .argument("<name>", "the name of the copy", (text) => dnsLabel(text))
    .option("--at <time>", "use the last backups before this time, such as 2h or 2026-01-31T12:00:00Z", parseMoment)
    .addOption(ttl.argParser(parseDuration).default(86_400_000, "1d"))
    .addOption(timeoutOption())
    .option("--allow <list>", `lift restrictions: ${CLONE_ALLOWANCES.join(", ")}`, (text) => text.split(",").toSorted())
    .option("-f, --file <file>", "then apply this compose file to the copy; repeatable", collect)
    .addHelpText("after", HELP);
  return withAccess(command).action(clone);
}

async function clone(project: string, name: string, options: CloneOptions): Promise<void> {
  const files = options.file && { ...options, projectName: name, namespace: name };
  if (files && readFiles(files).projectName === undefined)
    throw cliError("usage", "-f needs a compose file", { fix: `apply manifests with \`tri apply -n ${name}\`` });
  const progress = createProgress();
  await withClient(options, async (access) => {
    const requested = await request(access, project, name, options);
    const state = `the copy continues in the cluster; see \`tri get projectclones -p ${project}\``;
    const result = await interruptible(state, () => awaitClone(access.client, requested, progress));
    if (!isConditionTrue(result.status, "Restored")) {
      await deleteClone(access.client, copyMarkFor(result));
      throw cloneError(result, "correct this and run the command again; --at selects an earlier backup");
    }
    // The file may repair what keeps the running version from starting in a copy.
    if (!files && !isConditionTrue(result.status, "Ready"))
      throw cloneError(result, `see \`tri why -p ${name}\`; \`tri down -p ${name}\` removes the copy`);
    await (files ? applyFiles({ ...files, removeOrphans: true }) : printUrls(access, name, progress));
    printLine(`${name} is a copy of ${project} until ${formatTime(expiryOf(result))}`);
  });
}

/** Creates the ProjectClone, or renews it. One that got no data starts over. */
async function request(
  { client }: Access,
  project: string,
  name: string,
  options: CloneOptions,
): Promise<ProjectClone> {
  const clones = client.resource<ProjectClone>(PROJECTCLONES, project);
  const { allow, at, timeout, ttl } = options;
  const spec: ProjectCloneSpec = {
    ttlSeconds: ttl / 1000,
    timeoutSeconds: Math.ceil(timeout / 1000),
    ...(allow && { allow }),
    ...(at && { at: formatTime(at) }),
  };
  const present = await ignoring("NotFound", clones.get(name));
  const isUseless = present?.status?.completionTime && !isConditionTrue(present.status, "Restored");
  if (present && isUseless) await deleteClone(client, copyMarkFor(present));
  if (!present || isUseless) return clones.create({ metadata: { name }, spec });
  if (present.spec.verify || !jsonEqual(present.spec.allow ?? [], allow ?? []) || (at && spec.at !== present.spec.at)) {
    const fix = `remove it first with \`tri down -p ${name}\`, or choose another name`;
    throw cliError("conflict", `the copy ${name} exists with another --at or --allow`, { fix });
  }
  const ttlSeconds = Math.ceil((Date.now() + ttl - Date.parse(present.metadata.creationTimestamp!)) / 1000);
  return clones.patch(name, { type: "merge", body: { metadata: { uid: present.metadata.uid }, spec: { ttlSeconds } } });
}

async function printUrls(access: Access, namespace: string, progress: Progress): Promise<void> {
  const lists = [INGRESSES, SERVICES].map(async (resource) => {
    const { items } = await access.client.resource<KubeObject>(resource, namespace).list();
    return items.map((object) => ({ resource, object }));
  });
  const urls = await publishedUrls(access, (await Promise.all(lists)).flat(), progress);
  for (const line of await urls.confirmed()) printLine(line);
}
