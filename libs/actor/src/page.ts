import { type Page, registerPage } from "@trireme/telemetry";
import type { ActorStatus } from "./types.ts";

/** Path at which a process serves {@link actorsPage}, beside its metrics. */
export const ACTORS_PATH = "/metrics/actors";

/** The latest actor system of each component in this thread. */
const systems = new Map<string, () => readonly ActorStatus[]>();

/** Adds a system to the page of this thread. The parent of a worker thread reads that page by the name `actors`. */
export function exposeActors(component: string, status: () => readonly ActorStatus[]): void {
  systems.set(component, status);
  registerPage("actors", actorsPage());
}

/** Returns a JSON page with the actors of this thread and those on the pages of its `workers`. */
export function actorsPage(workers: readonly Page[] = []): Page {
  return async () => {
    const pages = await Promise.all(workers.map((page) => page()));
    const others = pages.flatMap((text) => (JSON.parse(text) as { actors: ActorStatus[] }).actors);
    return JSON.stringify({ actors: [...[...systems.values()].flatMap((status) => status()), ...others] });
  };
}
