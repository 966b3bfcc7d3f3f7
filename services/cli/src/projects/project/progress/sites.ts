/** Checks the sites of services that have started without a release, or whose release had no site to compare with. */
import { INGRESSES, type KubeObject, PODS, PROJECTS, type Pod, type Project, SERVICES } from "@trireme/api";
import { ignoring, pollUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { NGINX_PREFIX } from "@trireme/contracts";
import { GRADE, type Visit, addressOf, keyOfSite, oldestProbes, sender, sitesOf, visitAll } from "@trireme/health";
import { ownerOf } from "@trireme/release";
import { plainLine } from "../../../shared/colour.ts";
import { CliError, type Problem } from "../../../shared/errors/problem.ts";
import { announceOnInterrupt } from "../../../shared/interrupt.ts";
import { createProgress } from "../../../shared/progress.ts";

const POLL_MS = 1000;
const REQUEST_MS = 10_000;

/** A site fails with a server error. A published port need not speak HTTP, so silence counts only where it must. Pure. */
export function hasFailed({ grade, isDeclared, site }: Visit, httpSites: ReadonlySet<string>): boolean {
  if (isDeclared) return grade < GRADE.answer;
  return grade === GRADE.error || (grade === GRADE.silent && httpSites.has(keyOfSite(site)));
}

/** Waits until the sites of these services of a project pass their check. Throws after `timeoutMs`. */
export async function waitForSites(
  client: ApiClient,
  project: string,
  services: readonly string[],
  timeoutMs: number,
): Promise<void> {
  using _state = announceOnInterrupt("the services run, but their sites have not passed their check; see `tri status`");
  const lists = [INGRESSES, SERVICES].map(async (resource) =>
    (await client.resource<KubeObject>(resource, project).list()).items.map((one) => ({ ...one, kind: resource.kind })),
  );
  const objects = (await Promise.all(lists)).flat();
  const sites = sitesOf(objects);
  if (sites.length === 0) return;
  const live = await ignoring("NotFound", client.resource<Project>(PROJECTS, project).get(project));
  const routed = sitesOf(objects.filter(routesHttp));
  const httpSites = new Set([...routed, ...(live?.status?.release?.baseline?.endpoints ?? [])].map(keyOfSite));
  const progress = createProgress();
  let problems: Problem[] = [];
  const havePassed = async (): Promise<boolean> => {
    const { items } = await client.resource<Pod>(PODS, project).list();
    const pods = items.filter((pod) => services.includes(ownerOf(pod) ?? ""));
    const visits = await visitAll(oldestProbes(sites, pods), sites, sender(client, REQUEST_MS));
    problems = visits.filter((one) => hasFailed(one, httpSites)).map(problemOf);
    progress.tick(problems[0]?.message);
    return problems.length === 0;
  };
  await pollUntil(havePassed, { intervalMs: POLL_MS, timeoutMs });
  progress.tick();
  if (problems.length > 0) throw new CliError(problems, { outcome: "the services keep running" });
}

function routesHttp({ kind, metadata }: KubeObject): boolean {
  const protocol = metadata.annotations?.[`${NGINX_PREFIX}backend-protocol`] ?? "HTTP";
  return kind === "Ingress" && protocol.toUpperCase() === "HTTP";
}

function problemOf({ pod, site, status }: Visit): Problem {
  const service = ownerOf(pod)!;
  const response = status === 0 ? "does not respond" : `responds with HTTP ${status}`;
  const fix = `see \`tri logs ${service} -p ${pod.metadata.namespace} --tail 50\``;
  return { id: "not-ready", message: plainLine(`${service} runs, but its site ${addressOf(site)} ${response}`), fix };
}
