import { BACKUP_VERIFY, type KubeObject, podSpecOf } from "@trireme/api";
import type { Conversion, ConvertOptions, PublishedPort, WorkloadKind } from "../conversion.ts";
import type { Project } from "../load/load.ts";
import { serviceName } from "../names.ts";
import type { Value } from "../value.ts";
import { accessOf, checkEssentialKeys, checkSentKeys } from "./access.ts";
import { addClaims, colocate } from "./storage/claims.ts";
import { convertContainer } from "./container.ts";
import { Context, type Draft, type Service } from "./context.ts";
import { checkData } from "./storage/data-checks.ts";
import { convertDependencies, isReplicated, isScheduled, networkOwner, startOrder } from "./dependencies.ts";
import { addServices, convertResolver, knownPorts } from "./discovery.ts";
import { reportDifferences } from "./differences.ts";
import { convertEnvironment } from "./environment.ts";
import { convertKernelSettings } from "./host.ts";
import { buildOf, convertImage, imageOf } from "./images.ts";
import { addIngresses, setHostVariables } from "./ingress.ts";
import { checkFixedAddresses } from "./networks.ts";
import { convertPlacement } from "./placement.ts";
import { addPolicy } from "./policies.ts";
import { type Binding, type Port, checkIngressPorts, publishPorts, targetOf, tcp } from "./ports.ts";
import { findProxies, isHealed, leaveOut, withoutServices } from "./proxies/detect.ts";
import { addProxyNames } from "./proxies/names.ts";
import { convertHealthcheck, convertSiteCheck, probePorts } from "./readiness.ts";
import { convertSecurity } from "./security.ts";
import { isExternal, needsServerSideApply } from "./stored-files.ts";
import { withStoredSecrets } from "./stored-secrets.ts";
import { foldersOf } from "./storage/bind-sources.ts";
import { convertVolumes, volumeIdentity } from "./storage/volumes.ts";
import {
  addWorkload,
  convertRestart,
  kindOf,
  reportSharedPod,
  warnOfUnfencedWorkers,
  writesAlone,
} from "./workload.ts";
import { convertStandbys } from "./storage/standbys.ts";

/** Converts a project to valid objects. Equal projects give equal results. Throws a ComposeError. */
export function convert(whole: Project, options: ConvertOptions): Conversion {
  const proxies = findProxies(whole);
  const project = withoutServices(whole, proxies);
  const read = new Set<string>();
  const files = {
    ...project.files,
    read: (path: string) => {
      read.add(path);
      return project.files.read(path);
    },
  };
  const context = new Context({ ...project, files }, options);
  context.add("Namespace", project.name, { source: project.root }, {});
  for (const [key, source] of startOrder(project)) context.services.set(key, createService(context, key, source));
  const { owners } = context;
  const services = [...context.services.values()];

  if (!options.isRemoval) for (const service of services) checkEssentialKeys(context, service);
  if (context.isSent) for (const service of services) checkSentKeys(context, service);
  for (const service of services) {
    convertImage(context, service);
    convertSecurity(context, service);
    convertContainer(context, service);
    convertHealthcheck(context, service, isHealed(whole, proxies, service.source));
    convertEnvironment(context, service);
    convertResolver(context, service);
    checkFixedAddresses(context, service);
    convertVolumes(context, service);
    convertPlacement(context, service);
    if (!owners.includes(service)) reportSharedPod(service);
  }
  const replaced = leaveOut(context, whole, proxies);
  addIngresses(context, replaced);
  if (!options.isRemoval) for (const service of services) convertStandbys(context, service);
  checkData(context);
  const volumes = addClaims(context);
  const kinds = new Map(owners.map((service) => [service.pod, kindOf(context, service)]));
  for (const service of services) convertDependencies(context, service, kinds);
  const overlaps = (service: Service): boolean =>
    isReplicated(service.source) || (kinds.get(service.pod) === "Deployment" && !writesAlone(context, service));
  for (const service of services) convertKernelSettings(context, service);
  colocate(context, (pod) => owners.some((service) => service.pod === pod && overlaps(service)));
  const ports = convertNetworking(context, kinds);
  addProxyNames(context, whole, replaced);
  for (const service of owners) addWorkload(context, service, kinds.get(service.pod)!);
  warnOfUnfencedWorkers(context);
  if (!context.isPortable) reportDifferences(context);

  const objects = withStoredSecrets(project, context.objects(), options.checksumKey);
  setHostVariables(objects);
  if (project.root.given("x-trireme.backup.verify")?.boolean() === false) excludeFromVerification(objects);
  const large = context.isPortable ? objects.filter(needsServerSideApply) : [];
  return {
    name: project.name,
    objects,
    services: owners.map(({ key, name, pod, source }) => ({
      key,
      name,
      kind: isScheduled(source) ? "CronJob" : kinds.get(pod)!,
      place: source.origin.keyPlace,
    })),
    volumes,
    savedFiles: [...context.savedFiles.values()],
    folders: foldersOf(whole),
    inactive: project.root.entries("services").flatMap(([key]) => (whole.services.has(key) ? [] : serviceName(key))),
    directory: whole.directory,
    isNamedByFolder: whole.isNamedByFolder,
    declared: declaredNames(whole),
    images: services.map((service) => imageOf(context, service)),
    builds: services.flatMap((service) => buildOf(context, service, imageOf(context, service).image)),
    ports,
    access: accessOf(context, read),
    report: context.report.entries(project),
    warnings: [
      ...project.warnings,
      ...context.warnings,
      ...large.map(({ kind, metadata }) => `${kind} ${metadata.name} is large; use kubectl apply --server-side`),
    ],
  };
}

function excludeFromVerification(objects: readonly KubeObject[]): void {
  for (const { metadata } of objects.filter(podSpecOf))
    metadata.annotations = { ...metadata.annotations, [BACKUP_VERIFY]: "false" };
}

/** Returns the services and volumes of the compose file, including those of inactive profiles. */
function declaredNames(whole: Project): Conversion["declared"] {
  return {
    services: whole.root.entries("services").map(([key]) => serviceName(key)),
    volumes: whole.root
      .entries("volumes")
      .flatMap(([key, one]) => (isExternal(one) ? [] : volumeIdentity(whole.composeName, key, one).source)),
  };
}

function createService(context: Context, key: string, source: Value): Service {
  if (!/^[\w.-]+$/.test(key)) source.fail("invalid service name", 'use letters, digits, ".", "_" and "-"', "key");
  const name = serviceName(key);
  const pod: Draft = context.services.get(networkOwner(source) ?? "")?.pod ?? {
    name,
    // Service links would set variables such as REDIS_PORT=tcp://10.0.0.1:6379, which applications misread.
    spec: { enableServiceLinks: false, automountServiceAccountToken: false, containers: [] },
    labels: {},
    annotations: {},
    inputs: [],
    claimTemplates: [],
  };
  const container = { name };
  pod.spec.containers.push(container);
  const image = context.images?.get(key);
  return {
    key,
    name,
    source,
    image,
    container,
    pod,
    routed: [],
    note: context.report.noteFor(`services.${key}`, source),
  };
}

function convertNetworking(context: Context, kinds: ReadonlyMap<Draft, WorkloadKind>): PublishedPort[] {
  const published: Binding[] = [];
  const open = new Map<Draft, Port[]>(context.owners.map(({ pod }) => [pod, []]));
  for (const service of context.services.values()) {
    const routed = service.routed.map(tcp);
    addServices(context, service, routed);
    const own = publishPorts(context, service, published);
    published.push(...own);
    // No policy can select the ingress controller of another cluster.
    if (context.isPortable) open.get(service.pod)!.push(...routed);
    for (const { isPrivate, protocol, target } of own)
      if (!isPrivate) open.get(service.pod)!.push({ port: target, protocol });
    convertSiteCheck(service, knownPorts(context, service).length > 0);
    if (kinds.get(service.pod) === "Job") continue;
    probePorts(context, service, [...routed, ...service.source.list("ports").map(targetOf)]);
    convertRestart(context, service, routed);
  }
  for (const service of context.owners) {
    const privatePorts = published
      .filter((one) => one.service === service.name && one.isPrivate)
      .map(({ protocol, target }) => ({ port: target, protocol }));
    addPolicy(context, service, open.get(service.pod)!, privatePorts);
  }
  checkIngressPorts(context, published);
  return published.map(({ bound: _bound, isPrivate: _isPrivate, item: _item, ...port }) => port);
}
