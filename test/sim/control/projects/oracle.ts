/** Evaluates a project by the commits of the API. It uses no function of the controller or of libs/release. */
import { gunzipSync } from "node:zlib";
import * as api from "@trireme/api";
import type { KubeObject, Project, ProjectSpec } from "@trireme/api";
import { NAME_LABEL, SERVES_GATE } from "@trireme/contracts";
import type { ObjectChange, SimulatedCluster } from "@trireme/simulator";
import { isDeletion } from "../invariants.ts";
import { imageOf, isActive, isServing, objectsOf } from "../state.ts";
import { PORTS, flawOf, schemaOf } from "./files.ts";

/** The images of a version, by service. */
type Images = ReadonlyMap<string, string>;

/** A generation of the spec. */
interface Request {
  readonly spec: ProjectSpec;
  /** The services that it requests. */
  readonly wanted: Images;
  /** Whether it skips a flawed service. It fails if it continues the unfinished update of that service. */
  readonly mayFail: boolean;
}

function images(objects: readonly KubeObject[]): Images {
  return new Map(
    objects.flatMap((one) => api.podSpecOf(one)?.containers ?? []).map(({ name, image }) => [name, image!]),
  );
}

function check(holds: boolean, invariant: string, detail: string): void {
  if (!holds) throw new Error(`violated "${invariant}": ${detail}`);
}

export class Oracle {
  project: Project | undefined;
  /** Set in the rounds with migrations, which have one user: the phase in which the release must end. */
  expected: string | undefined;
  private readonly cluster: SimulatedCluster;
  private readonly count: (what: string) => void;
  /** By generation. */
  private readonly requests = new Map<number | undefined, Request>();
  /** The images that have had a ready pod. */
  private readonly ran = new Set<string>();
  private lastGood: Images | undefined;
  /** The services that existed before the release. A rollback restores these. */
  private settled = new Set<string>();
  /** Whether the controller has changed a workload since then. */
  private isDirty = false;
  /** The services that have had a good revision since they were created. */
  private readonly proven = new Set<string>();
  /** The highest schema of a completed migration. */
  private schema = 0;
  /** The services that were changed by hand since the last request. */
  private readonly edited = new Set<string>();

  constructor(cluster: SimulatedCluster, count: (what: string) => void) {
    this.cluster = cluster;
    this.count = count;
  }

  /** The step of the release. It only aims and counts the faults. */
  get step(): string {
    const { metadata, status } = this.project ?? {};
    if (metadata?.generation !== status?.observedGeneration) return "Accept";
    const { step = "Done" } = status?.release ?? {};
    return status?.phase === "RollingBack" ? `${step} back` : step;
  }

  /** The request that the controller works on. */
  private get accepted(): Request {
    return this.requests.get(this.project?.status?.observedGeneration)!;
  }

  objects<T extends KubeObject>(resource: api.Resource<T>): T[] {
    return objectsOf(this.cluster, resource as api.Resource) as T[];
  }

  workloads(): KubeObject[] {
    return [...this.objects(api.DEPLOYMENTS), ...this.objects(api.STATEFULSETS)];
  }

  private services(): string[] {
    return this.workloads().flatMap(({ metadata }) => (metadata.deletionTimestamp ? [] : metadata.name));
  }

  /** Whether a service has exactly one pod, which works and has the image. */
  isServing(name: string, image = images(this.workloads()).get(name)): boolean {
    const pods = this.objects(api.PODS).filter(({ metadata }) => metadata.labels?.[NAME_LABEL] === name);
    return pods.length === 1 && isServing(pods[0]!) && imageOf(pods[0]!) === image && !flawOf(image);
  }

  /** Throws if a commit violates an invariant. `actor` is undefined for users and agents. */
  onChange(change: ObjectChange, actor: string | undefined): void {
    const { before, after } = change;
    const object = (after ?? before)!;
    const { name, uid } = object.metadata;
    if (object.kind === "Project") this.onProject(object as Project);
    else if (object.kind === "Pod") {
      const pod = object as api.Pod;
      if (isServing(pod)) this.ran.add(imageOf(pod)!);
      this.onPod(pod, before as api.Pod | undefined, after !== undefined && isServing(pod));
      if (before === undefined && pod.spec.readinessGates) this.count("pods gated");
    } else if (object.kind === "PersistentVolumeClaim" && isDeletion(change)) {
      const { spec, wanted } = this.accepted;
      const isGood = [...wanted].every(([service, image]) => this.lastGood?.get(service) === image);
      check(isGood && spec.deleteVolumes?.includes(uid!) === true, "no volume is deleted unasked", name);
      this.count("volumes deleted");
    } else if (object.kind === "Job" && before === undefined) {
      const isBack = this.project?.status?.phase === "RollingBack" || this.accepted.spec.rollbackTo !== undefined;
      check(!isBack, "a rollback runs no task", name);
    } else if (object.kind === "Deployment" || object.kind === "StatefulSet") {
      if (after === undefined) this.proven.delete(name);
      if (actor === undefined) this.edited.add(name);
      else if (isDeletion(change)) this.onServiceDeleted(name);
      else if (after && before?.metadata.generation !== after.metadata.generation) this.isDirty = true;
    }
  }

  /** Whether a pod responds without an error. */
  answers(pod: api.PodTemplateSpec): boolean {
    return flawOf(imageOf(pod)) !== "errors" && schemaOf(imageOf(pod)) >= this.schema;
  }

  private isAnswered(name: string): boolean {
    const pods = this.objects(api.PODS).filter(({ metadata }) => metadata.labels?.[NAME_LABEL] === name);
    return pods.some((pod) => isServing(pod) && this.answers(pod));
  }

  private onPod(pod: api.Pod, before: api.Pod | undefined, serves: boolean): void {
    const name = pod.metadata.labels?.[NAME_LABEL] ?? "";
    if (pod.status?.phase === "Succeeded" || (serves && name in PORTS))
      this.schema = Math.max(this.schema, schemaOf(imageOf(pod)));
    if (!(name in PORTS) || serves === (before !== undefined && isServing(before))) return;
    const invariant = "what serves is not replaced by what does not";
    if (serves) return check(this.answers(pod) || !this.isAnswered(name), invariant, `${imageOf(pod)} became ready`);
    const next = this.objects(api.DEPLOYMENTS).find(({ metadata }) => metadata.name === name)?.spec.template;
    if (this.expected === undefined || next === undefined || name !== "site") return;
    check(this.answers(next), invariant, `${imageOf(pod)} was stopped for ${imageOf(next)}`);
    if (this.accepted.spec.rollbackTo !== undefined) return;
    const [task] = this.objects(api.JOBS);
    const isMigrated =
      api.isConditionTrue(task?.status, "Complete") &&
      imageOf(task!.spec.template)?.split(":")[1] === imageOf(next)?.split(":")[1];
    check(isMigrated, "old pods serve until the tasks are done", imageOf(pod)!);
    this.count("stopped after a task");
  }

  private onServiceDeleted(name: string): void {
    const isUndone = this.project?.status?.phase === "RollingBack";
    check(isUndone ? !this.settled.has(name) : isOrphan(this.accepted, name), "no service is deleted unasked", name);
    this.count("services deleted");
    this.isDirty = true;
  }

  private onProject(project: Project): void {
    const { metadata, spec, status } = project;
    const before = this.project;
    const step = this.step;
    this.project = project;
    if (metadata.generation !== before?.metadata.generation) {
      const all = [...(spec.source ? this.stored(spec.source) : images((spec.objects ?? []) as never))];
      const wanted = new Map(all.filter(([name]) => !spec.skipServices?.includes(name)));
      this.requests.set(metadata.generation, { spec, wanted, mayFail: all.some(([, image]) => flawOf(image)) });
      this.edited.clear();
      return this.count(`superseded at ${step}`);
    }
    const good = (one?: Project) => (one?.status?.revisions ?? []).filter(({ outcome }) => outcome === "good");
    const keyOf = ({ generation, revision }: api.ProjectRevision): string => `${revision}/${generation}`;
    for (const entry of good(project).filter((one) => !good(before).map(keyOf).includes(keyOf(one)))) {
      const earlier = this.services().filter((name) => this.lastGood?.has(name));
      this.lastGood = this.stored(entry);
      for (const [name, image] of this.lastGood) if (this.isServing(name, image)) this.proven.add(name);
      for (const name of step === "Verify" && !spec.removeOrphans ? earlier : [])
        check(this.lastGood.has(name), "a good revision has the orphans that stay", name);
      for (const image of this.lastGood.values())
        check(this.ran.has(image) && !flawOf(image), "a good revision has run", `${image} of ${entry.revision}`);
    }
    if (api.isConditionTrue(status, "Finished")) this.count(status!.phase!);
    if (status?.revisions?.at(-1)?.cause.startsWith("return to")) this.count("rollbacks undone");
    // A request that supersedes a release without a verdict also answers for the changes of that release.
    const wasSettled =
      before?.status === undefined ||
      api.isConditionTrue(before.status, "Finished") ||
      before.status.phase === "Pruning";
    if (step === "Accept" && wasSettled) {
      // An orphan whose removal was accepted is new if it returns.
      const pruning = before?.status?.phase === "Pruning" && this.requests.get(before.status.observedGeneration);
      const isReadded = (name: string): boolean =>
        Boolean(pruning && isOrphan(pruning, name)) && this.accepted.wanted.has(name);
      this.settled = new Set(this.services().filter((name) => !isReadded(name)));
      this.isDirty = false;
    }
  }

  private stored({ secretName }: { readonly secretName: string }): Images {
    const secret = this.objects(api.SECRETS).find(({ metadata }) => metadata.name === secretName);
    check(secret !== undefined, "a version in use is stored", secretName);
    const json = gunzipSync(Buffer.from(secret!.data!["revision"]!, "base64")).toString();
    return images(JSON.parse(json).application.objects);
  }

  /** Called when a client takes the status for the result of its request. */
  checkReport(requestID: string): void {
    check(this.accepted.spec.requestID === requestID, "a client reports its own release", requestID);
  }

  get hasEnded(): boolean {
    return this.project === undefined || (this.step === "Done" && api.isConditionTrue(this.project.status, "Finished"));
  }

  /** Returns how the cluster differs from the result that the last request must have. */
  differences(): string[] {
    if (this.project === undefined) return [];
    const { phase = "", message } = this.project.status!;
    const { spec, wanted } = this.accepted;
    const isSkipped = (name: string): boolean => spec.skipServices?.includes(name) === true;
    const found = this.objects(api.PODS)
      .filter((pod) => isActive(pod) && pod.spec.readinessGates && !api.isConditionTrue(pod.status, SERVES_GATE))
      .flatMap((pod) => (this.answers(pod) && !flawOf(imageOf(pod)) ? `${pod.metadata.name} is still gated` : []));
    if (this.expected !== undefined) {
      const silent = [...wanted.keys()].filter((name) => name in PORTS && !this.isAnswered(name));
      const others = phase === this.expected ? [] : [`the phase is ${phase}: ${message}`];
      return [...found, ...others, ...silent.map((name) => `${name} does not answer`)];
    }
    if (!this.allowedPhases().includes(phase)) found.push(`the phase is ${phase}: ${message}`);
    if (phase !== "Succeeded" && phase !== "RolledBack") return found;
    const { settled } = this;
    const isBack = phase === "RolledBack";
    for (const [name, image] of isBack ? this.lastGood! : wanted) {
      const isKeptOrphan = !wanted.has(name) && !spec.removeOrphans;
      const isExempt = this.edited.has(name) || isSkipped(name) || isKeptOrphan || (isBack && !settled.has(name));
      if (!isExempt && !this.isServing(name, image)) found.push(`${image} does not run`);
    }
    for (const [name, image] of images(this.workloads())) {
      if (isBack && flawOf(image) && wanted.has(name) && this.proven.has(name)) found.push(`${image} was not undone`);
      const mayStay = isBack ? settled.has(name) || this.lastGood!.has(name) : wanted.has(name) || !spec.removeOrphans;
      if (!mayStay && !isSkipped(name)) found.push(`${name} was not removed`);
    }
    return found;
  }

  private allowedPhases(): string[] {
    const { spec, wanted, mayFail } = this.accepted;
    if (spec.suspend) return ["Suspended"];
    const flaws = [...wanted.values()].flatMap((image) => flawOf(image) ?? []);
    const phases = flaws.length === 0 ? ["Succeeded"] : [];
    if (mayFail) phases.push(spec.onFailure === "Keep" || this.lastGood === undefined ? "Failed" : "RolledBack");
    // A version that is rejected before anything has changed needs no rollback.
    if (flaws.includes("invalid") && !this.isDirty) phases.push("Failed");
    if (this.edited.size > 0) phases.push("Interrupted");
    return phases;
  }
}

function isOrphan({ spec, wanted }: Request, name: string): boolean {
  return spec.removeOrphans === true && !wanted.has(name) && !spec.skipServices?.includes(name);
}
