/** Without a healthcheck, a release has failed if a URL that had a status below 500 keeps responding with 5xx. */
import { podSpecOf } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { Access } from "../../access/access.ts";
import { CliError, type Problem } from "../../errors/problem.ts";
import type { Change } from "../../manifests/apply.ts";
import { type PublishedUrls, publishedUrls } from "../../manifests/urls.ts";
import type { Progress } from "../../progress.ts";
import { InconclusiveError } from "./wait.ts";

const POLL_MS = 250;
/** How long no URL may fail. The old pods serve until all nodes have removed their endpoints. */
const STABLE_MS = 3000;
/** How long an error must last. A proxy responds with 502 to 504 while the program behind it starts. */
const GRACE_MS = { error: 10_000, unavailable: 60_000 };

/** Returns the URLs that work before a release, or none if healthchecks cover all services that it changes. */
export async function workingUrls(access: Access, changes: readonly Change[], progress: Progress): Promise<string[]> {
  const isUnchecked = ({ after, manifest, result }: Change): boolean =>
    manifest.resource.group === "apps" &&
    result !== "unchanged" &&
    (after && podSpecOf(after))?.containers.some(({ readinessProbe }) => readinessProbe?.exec === undefined) === true;
  if (!changes.some(isUnchecked)) return [];
  const existing = changes.flatMap(({ before, manifest }) => (before ? { ...manifest, object: before } : []));
  const statuses = await (await publishedUrls(access, existing, progress)).statuses();
  return [...statuses].flatMap(([url, status]) => (status < 500 ? url : []));
}

/** Throws if one of `working` keeps responding with a server error. */
export async function checkUrls(
  urls: Pick<PublishedUrls, "statuses">,
  working: readonly string[],
  progress: Pick<Progress, "note">,
): Promise<void> {
  const start = performance.now();
  // A URL that stops responding keeps its last status.
  const statuses = new Map<string, number>();
  for (let failedAt = start; working.length > 0; await sleep(POLL_MS)) {
    for (const [url, status] of await urls.statuses()) statuses.set(url, status);
    const failing = [...statuses].filter(([url, status]) => status >= 500 && working.includes(url));
    if (failing.length === 0) {
      if (performance.now() - failedAt > STABLE_MS) return;
      continue;
    }
    const problems = failing.map(([place, status]): Problem => ({
      id: "not-ready",
      place,
      message: `it responds with HTTP ${status}, and had no server error before this release`,
      fix: "correct the file and apply it again; if this response is expected, give the service a healthcheck",
    }));
    if (failedAt === start)
      for (const [url, status] of failing) progress.note(`${url} responds with ${status}, waiting`);
    failedAt = performance.now();
    const graceMs = failing.some(([, status]) => status < 502) ? GRACE_MS.error : GRACE_MS.unavailable;
    if (failedAt - start > graceMs) {
      const outcome = "the objects are applied";
      if (failing.every(([, status]) => status !== 503)) throw new CliError(problems, { outcome });
      throw new InconclusiveError(
        "a service that responds with 503 may be migrating its data",
        problems,
        outcome,
        true,
      );
    }
  }
}
