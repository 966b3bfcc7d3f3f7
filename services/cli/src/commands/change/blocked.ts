import { PODS, type Pod, type ProjectProblem } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { nodeDownProblems } from "@trireme/release";
import type { Target } from "../../kubectl/objects/resolve.ts";

/** Returns why `services` cannot get new pods while a node is down. `all` has the workloads of their projects. */
export async function blockedServices(
  client: ApiClient,
  services: readonly Target[],
  all: readonly Target[],
): Promise<ProjectProblem[]> {
  const problems: ProjectProblem[] = [];
  for (const [project, own] of Map.groupBy(services, ({ object }) => object.metadata.namespace)) {
    const members = all.flatMap(({ object }) => (object.metadata.namespace === project ? object : []));
    const { items: pods } = await client.resource<Pod>(PODS, project).list();
    const restarted = own.map(({ object }) => object.metadata.name);
    problems.push(...nodeDownProblems({ members, pods }, [], { restarted }));
  }
  return problems;
}
