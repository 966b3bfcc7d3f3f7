import { ROLLBACK_ON_ERRORS } from "@trireme/api";
import { projectStore } from "@trireme/client";
import { projectUser } from "@trireme/contracts";
import { releaseKeyOf } from "@trireme/health";
import { previousRevision, readDeployed, rollbackRequest, submitRelease } from "@trireme/release";
import type { ControllerContext, ReconcilerSpec } from "../../shared/context.ts";

/** Rolls back a release that has failed its probation, if the project has opted in. Queue keys are projects. */
export class RollbackController implements ReconcilerSpec {
  readonly name = "rollback";
  readonly workers = 1;
  private readonly context: ControllerContext;

  constructor(context: ControllerContext) {
    this.context = context;
  }

  watch(enqueue: (key: string) => void): () => void {
    return this.context.caches.healthReports.onChange(({ object }) => {
      if (object.probation?.alert) enqueue(object.metadata.name);
    });
  }

  async reconcile(name: string): Promise<void> {
    const { caches, events } = this.context;
    const { alert, release } = caches.healthReports.get(name, name)?.probation ?? {};
    const project = caches.projects.get(name, name);
    if (alert === undefined || project === undefined || releaseKeyOf(project) !== release) return;
    if (!caches.ingresses.list(name).some((one) => one.metadata.annotations?.[ROLLBACK_ON_ERRORS] === "true")) return;
    const { generation, revision, rollback } = project.status!.revisions!.at(-1)!;
    // Any later request prevails. The rollback is such a request too, so it is not repeated.
    if (rollback || generation !== project.metadata.generation) return;
    const client = this.context.client.as(projectUser(name));
    const store = projectStore(client, name);
    const deployed = await readDeployed(client, name, store);
    const target = previousRevision(deployed.revisions);
    const request = target && rollbackRequest(deployed, target.revision);
    if (request === undefined || request.problems.length > 0) {
      const reason = request?.problems[0]?.message ?? "there is no good revision before it";
      return events.warning(project, "RollbackRefused", `revision ${revision} is not rolled back: ${reason}`);
    }
    const { origins = [], timeoutSeconds } = project.spec;
    const spec = {
      ...request.spec,
      requestID: `tri-rollback-${generation}`,
      cause: `${request.spec.cause} after failed requests`,
      onFailure: "RollBack",
      origins,
      ...(timeoutSeconds && { timeoutSeconds }),
    };
    await submitRelease(store, request.version, spec, project);
  }
}
