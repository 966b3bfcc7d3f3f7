/** Stops and starts workloads through libs/release. */
import type { KubeObject } from "@trireme/api";
import { ProblemError, TriremeError } from "@trireme/base";
import { startWorkloads, stopWorkloads } from "@trireme/release";
import { WORKLOAD_KINDS, type Workload, projectsOf } from "../model/projects.ts";
import { api } from "./operations.ts";
import { list } from "./release.ts";

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function readWorkloads(namespace: string): Promise<Workload[]> {
  const lists = await Promise.all(WORKLOAD_KINDS.map((kind) => list(kind, namespace)));
  return projectsOf(lists.flat(), [], Date.now()).flatMap(({ workloads }) => workloads);
}

/** Acts on the present state of the objects, which are in one namespace. */
export async function stopOrStart(verb: "Stop" | "Start", objects: readonly KubeObject[]): Promise<void> {
  const all = await readWorkloads(objects[0]!.metadata.namespace ?? "");
  const named = all.filter(({ object }) => objects.some(({ metadata }) => metadata.uid === object.metadata.uid));
  if (named.length < objects.length)
    throw new TriremeError("Conflict", "A service was replaced or removed. Try again.");
  if (verb === "Start") return void (await startWorkloads(api, named, all));
  const problems = await stopWorkloads(api, named, { sleep });
  const causes = problems.map(({ message }) => message);
  if (problems.length > 0) throw new ProblemError("Conflict", problems, causes);
}
