import { type KubeObject, PERSISTENTVOLUMECLAIMS, podSpecOf } from "@trireme/api";
import { isConverted, serviceName } from "@trireme/compose";
import { IMPORT_READ_ONLY, withoutMembers } from "@trireme/contracts";
import { DEFAULT_TIMEOUT_MS, differencesOf } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { currentProject, readProject, requireProjectFiles } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { Target } from "../../kubectl/objects/resolve.ts";
import { createProgress } from "../../shared/progress.ts";
import { planDeploy } from "../../projects/project/deploy.ts";
import { planFills } from "../../projects/project/fill.ts";
import { prepareDeploy } from "../../projects/project/prepare.ts";
import { readSource } from "../../projects/project/source.ts";
import { deployFiles } from "../options/deploy-options.ts";

/**
 * Releases the edited files of which workloads have copies, and returns the names of those that this has restarted. As
 * in compose, a restart applies no other change, so this throws if the release would have one.
 */
export async function refreshFiles(access: Access, targets: readonly Target[]): Promise<string[]> {
  const { client } = access;
  const own = targets.filter((one) => isConverted(one) && one.object.metadata.namespace === currentProject());
  const project = own[0]?.object.metadata.namespace;
  if (project === undefined) return [];
  const { items } = await client.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, project).list();
  const large = items.flatMap(({ metadata }) => (metadata.annotations?.[IMPORT_READ_ONLY] ? metadata.name : []));
  const names = own.flatMap(({ object }) =>
    podSpecOf(withoutMembers(object))?.volumes?.some(
      (one) =>
        one.configMap ?? one.secret ?? one.projected ?? large.includes(one.persistentVolumeClaim?.claimName ?? ""),
    )
      ? object.metadata.name
      : [],
  );
  if (names.length === 0) return [];
  const files = requireProjectFiles();
  const keys = readProject(files, { secrets: "unknown" })
    .root.entries("services")
    .map(([key]) => key);
  const services = keys.filter((key) => names.includes(serviceName(key)));
  if (services.length === 0) return [];
  const options = { services, deps: false, build: false, pull: "missing", progress: createProgress() } as const;
  const source = readSource(files, options);
  const desired = await prepareDeploy(access, source, { ...options, isPlan: true });
  const { changes, plan } = await planDeploy(access, desired, { ...options });
  const fills = await planFills(client, project, { ...plan, changes }, options);
  const { file = [], other = [], restart = [] } = Object.groupBy(differencesOf(plan!), ({ topic }) => topic ?? "other");
  if (file.length === 0 && !fills.some(({ isRefresh }) => isRefresh)) return [];
  const [pending] = other.filter(({ subject }) => names.includes(subject));
  if (pending !== undefined) {
    throw cliError("conflict", `mounted files have changed, but so has ${pending.subject}: ${pending.text}`, {
      fix: `\`tri up\` releases both, and \`tri rollout restart ${names.join(" ")}\` neither`,
    });
  }
  await deployFiles(access, source, { ...options, timeout: DEFAULT_TIMEOUT_MS, waitsForManifests: false });
  return restart.map(({ subject }) => subject);
}
