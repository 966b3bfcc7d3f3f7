import type { ActorRef, ActorSystem } from "@trireme/actor";
import {
  type KubeObject,
  PERSISTENTVOLUMES,
  PODS,
  PROJECTS,
  type Pod,
  type Project,
  formatTime,
  isConditionTrue,
  jsonEqual,
} from "@trireme/api";
import { AssertionError, hasCode, ignoring } from "@trireme/base";
import { projectStore } from "@trireme/client";
import { type Change } from "@trireme/controller";
import {
  READ_ONLY_FOLDER,
  SERVES_GATE,
  isFinishedBackup,
  isMemberHeartbeat,
  projectFolders,
  projectUser,
} from "@trireme/contracts";
import { CRASHES_FORMAT } from "@trireme/pki";
import { withCrashes } from "@trireme/release";
import { type ControllerContext, type ReconcilerSpec, combineSubscriptions } from "../../shared/context.ts";
import { isReadByAllServers } from "../../shared/storage-format.ts";
import { type Effect, type Message, PROJECT_BEHAVIOUR } from "./behaviour.ts";
import { isGated } from "./endpoints.ts";
import { Members } from "./members.ts";
import { Observer } from "./observer.ts";
import { mayRecover } from "./recovery.ts";
import { type Decision, currentStep } from "./release.ts";
import { assertRules, decideViolation } from "./rules.ts";

/** Indexes the pods with a closed readiness gate by namespace. */
const GATED = "serves-gate";

const hasExited = ({ status }: Pod): boolean =>
  status?.containerStatuses?.some(({ lastState, state }) => state?.terminated ?? lastState?.terminated) ?? false;

export interface ActorHost {
  readonly system: ActorSystem;
  /** Called if a write shows that this server is no longer the leader. */
  readonly onFenced: () => void;
}

/** Runs one actor for each project, and passes it the events of its namespace. */
export class ProjectController implements ReconcilerSpec {
  readonly name = "project-events";
  readonly workers = 1;
  private readonly context: ControllerContext;
  private readonly host: ActorHost;
  private readonly actors = new Map<string, { readonly ref: ActorRef<Message>; readonly life: AbortController }>();

  constructor(context: ControllerContext, host: ActorHost) {
    this.context = context;
    this.host = host;
    context.caches.pods.addIndex(GATED, (pod) => (isGated(pod) ? [pod.metadata.namespace ?? ""] : []));
  }

  watch(enqueue: (key: string) => void): () => void {
    const { projects, pods, deployments, statefulSets, daemonSets, jobs, volumes, backups } = this.context.caches;
    const notify = ({ object, old }: Change<KubeObject>): void => {
      if (isMemberHeartbeat(object, old)) return;
      const { namespace = "" } = object.metadata;
      const isLeftOver = this.actors.has(namespace) && projects.get(namespace, namespace) === undefined;
      if (isLeftOver || this.hasWork(namespace)) enqueue(namespace);
    };
    return combineSubscriptions(
      projects.onChange(({ object }) => enqueue(object.metadata.name)),
      volumes.onChange(({ object: { spec } }) => spec.hostPath && enqueue(spec.claimRef?.namespace ?? "")),
      ...[pods, deployments, statefulSets, daemonSets, jobs].map((informer) => informer.onChange(notify)),
      pods.onChange(({ object }) => hasExited(object) && enqueue(object.metadata.namespace ?? "")),
      backups.onChange((change) => isFinishedBackup(change.object) && notify(change)),
      () => this.actors.forEach((_, name) => this.stop(name)),
    );
  }

  async reconcile(name: string): Promise<void> {
    if (this.context.caches.projects.get(name, name) === undefined && !this.hasWork(name)) return this.stop(name);
    if (!this.actors.has(name)) this.spawn(name);
    else if (this.hasWork(name)) this.actors.get(name)!.ref.send({ type: "changed" });
    await this.updateBetweenReleases(name);
  }

  /** Records the folders and the crashes. During a release, only the actor writes the status. */
  private async updateBetweenReleases(name: string): Promise<void> {
    const { caches, client, clock } = this.context;
    const project = caches.projects.get(name, name);
    if (project?.status === undefined || currentStep(project) !== "Done") return;
    const folders = projectFolders(name, caches.volumes.list());
    const pods = isReadByAllServers(caches, CRASHES_FORMAT) ? caches.pods.list(name) : [];
    const revisions = withCrashes(project.status.revisions ?? [], pods, clock.now());
    if (jsonEqual([folders, revisions], [project.status.folders ?? [], project.status.revisions ?? []])) return;
    const status = { ...project.status, folders, revisions };
    await client.resource<Project>(PROJECTS, name).updateStatus({ ...project, status });
  }

  private hasWork(name: string): boolean {
    const { pods, projects } = this.context.caches;
    const project = projects.get(name, name);
    return currentStep(project) !== "Done" || mayRecover(project) || pods.byIndex(GATED, name).length > 0;
  }

  private stop(name: string): void {
    const actor = this.actors.get(name);
    this.actors.delete(name);
    actor?.life.abort();
    void actor?.ref.stop();
  }

  private spawn(name: string): void {
    const { clock, log } = this.context;
    const life = new AbortController();
    const client = this.context.client.as(projectUser(name));
    const members = new Members(client, name, life.signal);
    const observer = new Observer(projectStore(client, name), members, this.context);
    let cancelTimer: (() => void) | undefined;
    life.signal.addEventListener("abort", () => cancelTimer?.());
    const execute = async (effect: Effect, self: ActorRef<Message>): Promise<void> => {
      cancelTimer?.();
      try {
        if (effect.type === "timer") cancelTimer = clock.after(effect.ms, () => self.send({ type: "timer" }));
        else if (effect.type === "observe") self.send({ type: "observed", ...(await observer.observe(effect.memory)) });
        else self.send(await this.act(members, effect));
      } catch (thrown) {
        if (life.signal.aborted) return;
        if (hasCode(thrown, "Fenced")) this.host.onFenced();
        else if (!hasCode(thrown, "Conflict")) log.warn("release step failed", { project: name, err: thrown });
        self.send({ type: "failed" });
      }
    };
    const ref = this.host.system.spawn({
      id: `project/${name}`,
      behaviour: PROJECT_BEHAVIOUR,
      execute,
      started: (): Message => ({ type: "changed" }),
      mailbox: { capacity: 8, overflow: "coalesceByKey", keyOf: ({ type }) => type },
      // The input of one project must not end the controllers of all.
      supervision: { maxRestarts: Infinity },
    });
    this.actors.set(name, { ref, life });
  }

  /** Returns the decision that is carried out. */
  private checked(project: Project, decision: Decision): Decision {
    try {
      assertRules(project, decision);
      return decision;
    } catch (thrown) {
      if (!(thrown instanceof AssertionError)) throw thrown;
      // The state is durable, so each leader that exited would fail in the same way, and end the controllers of all.
      this.context.log.error("release step refused", { project: project.metadata.name, err: thrown });
      return decideViolation(project, this.context.clock.now(), thrown.message);
    }
  }

  private async act(members: Members, effect: Effect & { type: "act" }): Promise<Message> {
    const { client, clock, events } = this.context;
    const { project } = effect;
    const decision = project === undefined ? effect.decision : this.checked(project, effect.decision);
    const { admitted = [], deletions = [], status } = decision;
    for (const { object, body } of decision.patches ?? []) await members.patch(object, body);
    for (const object of deletions) await members.delete(object);
    for (const pod of decision.abandoned ?? []) await members.abandon(pod);
    for (const change of decision.pins ?? []) await members.changePin(change);
    for (const name of decision.readOnlyFolders ?? []) {
      const body = { metadata: { annotations: { [READ_ONLY_FOLDER]: "true" } } };
      await ignoring("NotFound", client.resource(PERSISTENTVOLUMES).patch(name, { type: "merge", body }));
    }
    for (const { name, namespace, uid } of admitted.map(({ metadata }) => metadata)) {
      const condition = { type: SERVES_GATE, status: "True", lastTransitionTime: formatTime(clock.now()) };
      const body = { metadata: { uid }, status: { conditions: [condition] } };
      const pods = client.resource<Pod>(PODS, namespace);
      await ignoring("NotFound", pods.patch(name, { type: "strategic", body, subresource: "status" }));
    }
    if (project !== undefined && status !== undefined && !jsonEqual(status, project.status)) {
      // The resourceVersion is a precondition, so no outcome is recorded for a spec that has changed meanwhile.
      await client.resource<Project>(PROJECTS, project.metadata.name).updateStatus({ ...project, status });
      if (isConditionTrue(status, "Finished"))
        events[status.problems?.length ? "warning" : "normal"](project, status.phase!, status.message!);
    }
    return { type: "acted" };
  }
}
