/** The checks that stop an apply before a service would start without its data. */
import type { Deployment } from "@trireme/api";
import { ORPHANED_VOLUME, isComposeService } from "@trireme/contracts";
import { serviceName } from "../../names.ts";
import type { Value } from "../../value.ts";
import type { Claim, Context, Service } from "../context.ts";
import { type ExistingClaim, type MountPoint, isHere, isReplacedBy, isSameMount, liveMounts } from "../existing.ts";
import { isExternal } from "../stored-files.ts";

/** Throws a ComposeError of the kind `data`. Does nothing if no cluster was consulted. */
export function checkData(context: Context): void {
  const { claims, project, storage } = context;
  if (storage === undefined) return;
  for (const name of storage.reuse ?? []) {
    if (claims.get(name)?.existing !== undefined) continue;
    const fix = `name a volume that the service has used at the same path; see \`tri volume ls -p ${project.name}\``;
    project.root.fail(`no mount can reuse the volume ${name}`, fix, "data");
  }
  for (const { definition, existing, folder, name, origin } of claims.values()) {
    if (!isExternal(definition) || existing !== undefined || folder !== undefined) continue;
    const from = origin && "dockerVolume" in origin ? origin.dockerVolume : name;
    const fix = `create it from a Docker volume, a folder or an archive: \`${importCommand(context, name, `docker:${from}`)}\``;
    definition.fail(`the external volume ${name} does not exist in the cluster`, fix, "data");
  }
  for (const service of context.owners) {
    if (storage.switched?.includes(service.name)) continue;
    checkClaimsStay(context, service);
    checkUnclaimedData(context, service);
  }
}

const importCommand = ({ project }: Context, claim: string, from: string): string =>
  `tri volume import ${claim} ${from} -p ${project.name}`;

/** Fails if a mount would no longer show the claim that holds its data. */
function checkClaimsStay(context: Context, service: Service): void {
  const claims = [...context.claims.values()];
  const inactive = context.project.root.entries("services").map(([key]) => serviceName(key));
  const holders = context.existing.filter((one) => one.sources[0] !== ORPHANED_VOLUME && !isEmptyFolder(context, one));
  for (const target of service.pod.spec.containers.flatMap(({ volumeMounts = [] }) => volumeMounts)) {
    const mount = { service: service.name, target: target.mountPath };
    const claim = claims.find(({ mounts }) => mounts.some((one) => isSameMount(one, mount)));
    if (claim?.existing?.mounts.some((one) => isSameMount(one, mount))) continue;
    const exact = holders.find(({ mounts }) => mounts.some((one) => isSameMount(one, mount)));
    // After a service was renamed or a target has moved, a new claim appears while the old one falls out of use.
    const moved = holders.find(
      ({ mounts, name }) =>
        claim?.holdsData &&
        claim.existing === undefined &&
        !context.claims.has(name) &&
        mounts.some(
          (old) =>
            isReplacedBy(context, old, mount) && (old.service === mount.service || !inactive.includes(old.service)),
        ),
    );
    const holder = exact ?? moved;
    const isRequested = claim && (claim.isRenewed || context.storage!.reuse?.includes(claim.name));
    if (holder === undefined || holder === claim?.existing) continue;
    if (!isRequested || holder.sources[0] !== claim.sources[0]) failForSwitch(context, service, mount, holder, claim);
    const wayBack = isPerReplica(service, claim) ? "" : `, and \`tri up --reuse-volume ${holder.name}\` returns to it`;
    context.warnings.add(
      `${service.key} gets another volume at ${mount.target}; its present data stays in ${holder.name}${wayBack}`,
    );
  }
}

/** A folder that was moved or emptied has nothing to lose. */
function isEmptyFolder(context: Context, { folder }: Pick<Claim, "folder">): boolean {
  if (folder === undefined || !isHere(context, folder)) return false;
  const { files } = context.project;
  const type = files.stat(folder.path)?.type;
  return type === undefined || (type === "folder" && files.list(folder.path).length === 0);
}

function failForSwitch(
  context: Context,
  service: Service,
  mount: MountPoint,
  old: ExistingClaim,
  claim?: Claim,
): never {
  const describe = ({ folder, name }: Pick<Claim, "folder" | "name">): string =>
    folder && !folder.isBorrowed
      ? `the folder ${folder.path}${isHere(context, folder) ? "" : " of the cluster's machine"}`
      : `the volume ${name}`;
  const next = claim?.nfs
    ? `the NFS export ${claim.nfs.address}`
    : claim
      ? `${describe(claim)}${claim.existing || claim.folder ? "" : ", which is new"}`
      : "other content";
  const canReuse = claim && !old.folder && !old.nfs && !context.claims.has(old.name) && !isExternal(claim.definition);
  const keep =
    canReuse && !isPerReplica(service, claim)
      ? `to keep the data, add \`--reuse-volume ${old.name}\``
      : old.folder && !old.folder.isBorrowed
        ? `to keep the data, mount ${old.folder.path} again, or stop the service and move the folder to the new path`
        : `to keep the data, undo the change, or save it first: \`tri volume export ${old.name} ./${old.name}.tar -p ${context.project.name}\``;
  return placeOf(service, mount).fail(
    `${mount.target} has its data in ${describe(old)}, but would get ${next}`,
    `${keep};\nto switch on purpose, add \`--switch-volumes ${service.name}\`, which deletes nothing`,
    "data",
  );
}

const isPerReplica = ({ pod }: Service, claim: Claim): boolean =>
  pod.claimTemplates.some(({ metadata }) => claim.name === `${metadata.name}-${pod.name}-0`);

/** Fails if a new claim would replace data that a running service keeps in its container or in a path of its node. */
function checkUnclaimedData(context: Context, service: Service): void {
  const workload = context.storage!.workloads.find(({ metadata }) => metadata.name === service.name);
  if (workload === undefined || workload.kind === "Job" || workload.kind === "CronJob") return;
  const live = liveMounts([workload]);
  const { spec } = (workload as Deployment).spec.template;
  const images = spec?.containers.map(({ image }) => image) ?? [];
  // Only a converted workload has a claim for each VOLUME, so that the VOLUME of another image is new.
  const isForeign = !isComposeService(workload);
  const hasSameImage = [service.container.image, service.source.get("image")?.text].some((one) => images.includes(one));
  for (const claim of context.claims.values()) {
    const mount = claim.mounts.find((one) => one.service === service.name && !one.isReadOnly);
    if (mount === undefined || claim.existing !== undefined || !claim.holdsData) continue;
    const { volume } = live.find((one) => isSameMount(one, mount)) ?? {};
    const isInPod = volume ? volume.emptyDir && !volume.emptyDir.medium : isForeign || hasSameImage;
    const isDeclared = service.source.list("volumes").some((one) => one.get("target")?.text === mount.target);
    const onNode = volume?.hostPath && volume.hostPath.path !== claim.folder?.path;
    const isAnonymous = claim.sources[0]!.startsWith("anonymous:") && (volume || !isDeclared);
    const isCovered =
      isForeign &&
      !volume &&
      service.image?.volumes.includes(mount.target) &&
      (!claim.folder || isEmptyFolder(context, claim));
    if (!onNode && !(isInPod && (isAnonymous || isCovered))) continue;
    const path = claim.folder && `'${claim.folder.path.replaceAll("'", String.raw`'\''`)}'`;
    const into = path && !onNode ? `(mkdir -p ${path} && tar -x -C ${path})` : importCommand(context, claim.name, "-");
    const copy = `tri exec -T -p ${context.project.name} ${service.name} -- tar -c -C ${mount.target} .`;
    placeOf(service, mount).fail(
      `${mount.target} has its data in ${onNode ? `${volume.hostPath!.path} of its node` : "the running pod"}, but would get the new volume ${claim.name}`,
      `to keep the data, stop its clients and run\n  ${copy} | ${into}\n` +
        `to start without it, add \`--switch-volumes ${service.name}\``,
      "data",
    );
  }
}

function placeOf({ source }: Service, { target }: MountPoint): Value {
  return source.list("volumes").find((one) => one.get("target")?.text.replace(/(?<!\/)\/+$/, "") === target) ?? source;
}
