/** The sites of a project during a release, and the gate that keeps visitors from a pod that does not answer. Pure. */
import {
  type KubeObject,
  type Pod,
  type ProjectProblem,
  type ProjectStatus,
  type ReleaseEndpoint,
  isConditionTrue,
  podTemplateOf,
} from "@trireme/api";
import { SERVES_GATE } from "@trireme/contracts";
import {
  GRADE,
  MAX_SITES,
  type Probe,
  type Site,
  type Visit,
  addressOf,
  internalSitesOf,
  isUp,
  keyOfSite,
  mayNeedHost,
  podPortOfSite,
  sitesOf,
} from "@trireme/health";
import { HOST_KEY, ownerOf } from "@trireme/release";

export function distinctEndpoints(endpoints: readonly ReleaseEndpoint[]): ReleaseEndpoint[] {
  return [...new Map(endpoints.map((one) => [keyOfSite(one), one])).values()].slice(0, MAX_SITES);
}

export function workingEndpoints(visits: readonly Visit[]): ReleaseEndpoint[] {
  return visits.flatMap(({ grade, site: { service, port, host, path } }) =>
    grade > GRADE.error ? { service, port, host, path, grade } : [],
  );
}

/** Returns the sites of `spec.workingSites`. They were seen through another proxy, so any response but an error passes. */
export function movedEndpoints(objects: readonly KubeObject[], addresses: readonly string[] = []): ReleaseEndpoint[] {
  return sitesOf(objects)
    .filter((site) => addresses.includes(addressOf(site)))
    .map(({ service, port, host, path }) => ({ service, port, host, path, grade: GRADE.refusal }));
}

/** Returns the grade of a site before the release. Either its route or its host may have changed since. */
function gradeBefore({ host, path, port, service }: Site, before: readonly ReleaseEndpoint[]): number {
  const same = before.filter((one) => one.path === path);
  const found =
    same.find((one) => one.host === host) ?? same.find((one) => one.service === service && one.port === port);
  return found?.grade ?? GRADE.silent;
}

export const requiredGrade = ({ isDeclared, site }: Probe, before: readonly ReleaseEndpoint[]): number =>
  isDeclared ? GRADE.answer : gradeBefore(site, before);

/** A release also checks the ports that only other services use. */
export const releaseSites = (objects: readonly KubeObject[]): Site[] =>
  [...sitesOf(objects), ...internalSitesOf(objects)].slice(0, MAX_SITES);

/** An internal port may not serve HTTP, so it gets a request only if its service changes, or if it has responded. */
export function dueSites(
  objects: readonly KubeObject[],
  changed: readonly string[],
  before: readonly ReleaseEndpoint[] = [],
) {
  const isDue = (site: Site): boolean =>
    changed.includes(ownerOf(site.backend!) ?? "") || gradeBefore(site, before) > GRADE.silent;
  return releaseSites(objects).filter((site) => !site.isInternal || isDue(site));
}

/** Returns the sites of a version that have responded before the release. */
export const checkedSites = (objects: readonly KubeObject[], before: readonly ReleaseEndpoint[]): Site[] =>
  releaseSites(objects).filter((site) => gradeBefore(site, before) > GRADE.silent);

/** Returns the sites of a version that are neither known to answer, nor reported as unchecked. */
export function doubtfulSites(
  objects: readonly KubeObject[],
  before: readonly ReleaseEndpoint[],
  status: ProjectStatus = {},
) {
  return sitesOf(objects).filter(
    (site) => gradeBefore(site, before) < GRADE.answer && !status.uncheckedSites?.includes(addressOf(site)),
  );
}

/** Warns of the sites that refuse their check. A broken version would probably refuse it in the same way. */
export function reportUnchecked(visits: readonly Visit[], { uncheckedSites = [] }: ProjectStatus = {}): ProjectStatus {
  const refused = visits.filter(({ grade }) => grade === GRADE.refusal);
  if (refused.length === 0) return {};
  const warnings = refused.map(({ pod, site, status }) => {
    const fix = mayNeedHost(site, status)
      ? `its host with ${HOST_KEY}`
      : "a page with `x-trireme: {site_check: /PATH}`";
    const service = ownerOf(pod) ?? site.service;
    return `the site of ${service} is not checked, since ${addressOf(site)} responds with ${status}; name ${fix}`;
  });
  return {
    warnings,
    uncheckedSites: [...uncheckedSites, ...refused.map(({ site }) => addressOf(site))].slice(-MAX_SITES),
  };
}

export function servesAny(workload: KubeObject, sites: readonly Site[]): boolean {
  const template = podTemplateOf(workload);
  return template !== undefined && sites.some((site) => podPortOfSite(site, template) !== undefined);
}

/** Returns a problem for each site that leads to a workload among `before`, and to none among `after`. */
export function lostSites(before: readonly KubeObject[], after: readonly KubeObject[]): ProjectProblem[] {
  const isServed = (site: Site, objects: readonly KubeObject[]): boolean =>
    objects.some((one) => servesAny(one, [site]));
  const served = sitesOf(before).filter((site) => isServed(site, before));
  const lost = sitesOf(after).filter(
    (site) => !isServed(site, after) && served.some(({ host, path }) => host === site.host && path === site.path),
  );
  return lost.map(({ host, path, port, service }) => ({
    id: "invalid-request",
    message: `${host}${path} would have no endpoints: port ${port} of the Service ${service} leads to no pod`,
    fix: "correct the selector or the ports of the Service, or remove the route",
  }));
}

/** Whether a pod receives no traffic until this controller admits it. */
export function isGated({ metadata, spec, status }: Pod): boolean {
  const hasGate = spec.readinessGates?.some(({ conditionType }) => conditionType === SERVES_GATE) ?? false;
  return hasGate && metadata.deletionTimestamp === undefined && !isConditionTrue(status, SERVES_GATE);
}

export const awaitsAdmission = (pod: Pod): boolean => isGated(pod) && isUp(pod);

/** How often a pod that a failed release has left behind its gate is checked again. */
const GATED_RECHECK_MS = 10_000;

/** Outside a release, admits a gated pod unless it responds with errors beside a serving pod, or worse than that. */
export function decideGates({ pods, visits }: { readonly pods: readonly Pod[]; readonly visits: readonly Visit[] }) {
  const isWorse = ({ grade, site }: Visit): boolean =>
    visits.some(
      (other) => other.site === site && !isGated(other.pod) && (other.grade > grade || grade === GRADE.error),
    );
  const waiting = pods.filter(awaitsAdmission);
  const admitted = waiting.filter((pod) => !visits.some((one) => one.pod === pod && isWorse(one)));
  return { admitted, ...(admitted.length < waiting.length && { recheckMs: GATED_RECHECK_MS }) };
}
