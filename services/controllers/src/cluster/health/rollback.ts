import type { Project } from "@trireme/api";
import { projectStore } from "@trireme/client";
import { projectUser } from "@trireme/contracts";
import { releaseKeyOf } from "@trireme/health";
import {
  type Revision,
  decodeVersion,
  listVersionSecrets,
  previousRevision,
  readMembers,
  rollbackRequest,
  rollsBackOnErrors,
  submitRelease,
} from "@trireme/release";
import type { ControllerContext, ReconcilerSpec } from "../../shared/context.ts";
import { rollbackRisk } from "../../shared/rollback-risks.ts";

/** Rolls back a release that has failed its probation, if the project has opted in. Queue keys are projects. */
export class RollbackController implements ReconcilerSpec {
  readonly name = "rollback";
  readonly workers = 1;
  private readonly context: ControllerContext;
  /** The last refusal of each project, while the project has a probation. */
  private readonly refused = new Map<string, { readonly release: string | undefined; readonly reason: string }>();

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    this.refused.clear();
    return this.context.caches.healthReports.onChange(({ object: { metadata, probation }, type }) => {
      if (type === "deleted" || probation === undefined) this.refused.delete(metadata.name);
      else if (probation.alert) enqueue(metadata.name);
    });
  }

  /** Returns why the release that is on probation is not rolled back, if that was refused. */
  refusalOf(name: string): string | undefined {
    const { reason, release } = this.refused.get(name) ?? {};
    return release === this.context.caches.healthReports.get(name, name)?.probation?.release ? reason : undefined;
  }

  async reconcile(name: string): Promise<void> {
    const { caches, events } = this.context;
    const { alert, failedService, release } = caches.healthReports.get(name, name)?.probation ?? {};
    const project = caches.projects.get(name, name);
    if (alert === undefined || project === undefined || releaseKeyOf(project) !== release) return;
    if (!rollsBackOnErrors(caches.ingresses.list(name))) return;
    const { generation, revision, rollback } = project.status!.revisions!.at(-1)!;
    // Any later request prevails. The rollback is such a request too, so it is not repeated.
    if (rollback || generation !== project.metadata.generation || this.refusalOf(name) !== undefined) return;
    const refusal = await this.rollBack(project, failedService);
    if (refusal === undefined) return;
    this.refused.set(name, { release, reason: refusal });
    events.warning(project, "RollbackRefused", `revision ${revision} is not rolled back: ${refusal}`);
  }

  /** Requests the rollback, or returns the reason against it. Throws Conflict if the spec has changed meanwhile. */
  private async rollBack(project: Project, failedService: string | undefined): Promise<string | undefined> {
    const { generation, name } = project.metadata;
    const { origins = [], skipServices: skipped = [], timeoutSeconds } = project.spec;
    const entries = project.status!.revisions!;
    const previous = previousRevision(entries, { skipsFailing: true });
    if (previous === undefined) return "there is no good revision before it";
    const client = this.context.client.as(projectUser(name));
    const store = projectStore(client, name);
    const [secrets, { claims, members }] = await Promise.all([listVersionSecrets(store), readMembers(client, name)]);
    const revisions: Revision[] = [];
    for (const entry of [previous, entries.at(-1)!]) {
      const version = await decodeVersion(store, secrets, entry);
      if (typeof version === "string") return `revision ${entry.revision} cannot be read: ${version}`;
      revisions.push({ ...entry, version });
    }
    const request = rollbackRequest({ project, revisions, claims, members, warnings: [] }, previous.revision);
    const facts = { target: revisions[0]!, current: revisions[1]!, members, failedService, skipped };
    const refusal = request.problems[0]?.message ?? rollbackRisk(facts);
    if (refusal !== undefined) return refusal;
    const spec = {
      ...request.spec,
      requestID: `tri-rollback-${generation}`,
      cause: `${request.spec.cause} after failed requests`,
      onFailure: "RollBack",
      origins,
      ...(timeoutSeconds && { timeoutSeconds }),
    };
    await submitRelease(store, request.version, spec, project);
    return undefined;
  }
}
