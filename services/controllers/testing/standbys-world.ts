/**
 * A model of one volume with standbys. The controllers' decisions and the agent's rules are the real ones. Patroni is
 * as careless as it can be: it knows only the commits of its own generation, and any member with data may lead first.
 */
import {
  type Endpoints,
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type Pod,
  type StatefulSet,
  isNodeReady,
} from "@trireme/api";
import * as x from "@trireme/contracts";
import { movedTo } from "../src/storage/epoch/raise.ts";
import { type Action, type Decision, decideGeneration } from "../src/storage/generation/decide.ts";
import { advanceReplacement, record } from "../src/storage/persistentvolume/advance-replacement.ts";
import { type ClaimObserved, PROVISIONED_BY, withAnnotations } from "../src/storage/persistentvolume/claim-decision.ts";

/** A running pod. It outlives a forced deletion until its agent learns of that. */
interface Process {
  readonly pod: Pod;
  readonly scope: string | undefined;
  isLeader?: boolean;
}

function nodeNamed(name: string, status = "True"): Node {
  const annotations = { [x.LOCAL_PATH_ROOT]: `/${name}` };
  return { metadata: { name, annotations }, status: { conditions: [{ type: "Ready", status }] } };
}

export class World {
  readonly nodes = new Map(["n1", "n2", "n3", "n4"].map((name) => [name, nodeNamed(name)]));
  readonly folders = new Map<string, number[]>([["n1", []]]);
  readonly stamps = new Map<string, x.Stamp>();
  readonly running = new Map<string, Process>();
  readonly state = new Map<string, Endpoints>();
  /** The controller's view of `state`. */
  cache = new Map<string, Endpoints>();
  pods: Pod[] = [];
  /** One is a plain database. */
  replicas = 1;
  revision = 1;
  acknowledged: number[] = [];
  volume = movedTo(
    {
      metadata: { name: "pv", uid: "pv", annotations: { [PROVISIONED_BY]: x.LOCAL_PATH_PROVISIONER } },
      spec: { claimRef: { namespace: "ns", name: "data" } },
    },
    nodeNamed("n1"),
  );
  /** The rows that a restore has removed. */
  private undone: number[] = [];
  private backup: number[] = [];
  /** Each stamp that a home has had, with that node. */
  private readonly homes = new Set<string>();
  private readonly commits = new Map<string, number[]>();

  get home(): string {
    return this.volume.metadata.labels![HOSTNAME_LABEL]!;
  }

  get generation(): x.Generation | undefined {
    return x.generationOf(this.volume);
  }

  isUp(node: string): boolean {
    return this.nodes.has(node) && isNodeReady(this.nodes.get(node)!);
  }

  setUp(node: string, isUp: boolean): void {
    if (this.nodes.has(node)) this.nodes.set(node, nodeNamed(node, isUp ? "True" : "Unknown"));
  }

  remove(node: string): void {
    for (const map of [this.nodes, this.running, this.folders]) map.delete(node);
    this.pods = this.pods.filter(({ spec }) => spec.nodeName !== node);
  }

  /** Replaces the StatefulSet, as a release does. */
  release(replicas: number): void {
    this.replicas = replicas;
    for (const pod of this.pods) this.stop(pod, !pod.spec.nodeName);
  }

  /** The StatefulSet controller and the scheduler. */
  createPods(): void {
    for (let ordinal = 0; ordinal < this.replicas; ordinal++) {
      if (this.pods.some(({ metadata }) => metadata.name === `db-${ordinal}`)) continue;
      const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
      const annotations = this.replicas > 1 ? { [x.REPLICATED_CLAIM]: "data" } : {};
      const metadata = { name: `db-${ordinal}`, uid: String(this.revision++), annotations, ownerReferences };
      this.pods.push({ metadata, spec: { containers: [] } });
    }
    for (const pod of this.pods.filter(({ spec }) => !spec.nodeName)) {
      if (x.volumeBlockedReason(this.volume) ?? x.generationProblem(this.volume, pod)) continue;
      const member = x.membershipOf(pod);
      const fits = ([name, node]: [string, Node]): boolean =>
        this.isUp(name) && (member ? x.mayHostMember(this.generation!, member.ordinal, node) : name === this.home);
      const free = [...this.nodes].filter(([name]) => !this.pods.some(({ spec }) => spec.nodeName === name));
      Object.assign(pod.spec, { nodeName: free.find(fits)?.[0] });
    }
  }

  decide(): Decision {
    const template = { metadata: { annotations: { [x.REPLICATED_CLAIM]: "data" } } };
    const set = { metadata: { name: "db" }, spec: { replicas: this.replicas, template } } as unknown as StatefulSet;
    return decideGeneration({
      volume: this.volume,
      pods: this.pods,
      revision: this.revision,
      hasClaim: true,
      isBorrowed: () => false,
      sets: this.replicas > 1 ? [set] : [],
      endpoints: (name) => this.cache.get(name),
      node: (name) => this.nodes.get(name),
      random: `r${this.revision++}`,
    });
  }

  /** One reconciliation, which crashes after `writes`. */
  control({ isFresh = true, writes = Infinity } = {}): void {
    if (isFresh) this.cache = new Map(this.state);
    for (const action of this.decide().actions.slice(0, writes)) if (!this.apply(action)) return;
  }

  /** Returns false if a precondition fails. */
  apply(action: Action): boolean {
    this.homes.add(`${x.stampFor(this.volume, this.home).member?.token} ${this.home}`);
    if (action.type === "writeRecord") this.volume = action.volume;
    else if (action.type === "stopPod") this.stop(action.pod, action.isForced);
    else if (action.type === "markPod") {
      const { metadata } = withAnnotations(action.pod, {
        [x.GENERATION]: action.id,
        [x.SEED]: action.isSeed ? "true" : undefined,
      });
      Object.assign(action.pod.metadata, metadata, { labels: x.scopeLabels(action.scope) });
    } else {
      const { name, resourceVersion } = action.object.metadata;
      if (this.state.get(name)?.metadata.resourceVersion !== resourceVersion) return false;
      if (action.type === "deleteState") return this.state.delete(name);
      this.store(action.object);
      this.cache = new Map(this.state);
    }
    return true;
  }

  store(object: Endpoints): void {
    this.state.set(object.metadata.name, {
      metadata: { ...object.metadata, resourceVersion: String(this.revision++) },
    });
  }

  private stop(pod: Pod, isForced = false): void {
    Object.assign(pod.metadata, { deletionTimestamp: "t", deletionGracePeriodSeconds: 30 });
    if (isForced) this.pods = this.pods.filter((one) => one !== pod);
  }

  /** The agent ends deleted pods, settles its folder, and mounts it for a new pod. */
  runAgent(node: string): void {
    if (!this.isUp(node)) return;
    if (this.running.get(node)?.pod.metadata.deletionTimestamp) this.running.delete(node);
    this.pods = this.pods.filter(({ metadata, spec }) => spec.nodeName !== node || !metadata.deletionTimestamp);
    if (this.running.has(node)) return;
    const pod = this.pods.find(({ spec }) => spec.nodeName === node);
    const folder = { node, stamp: this.stamps.get(node), exists: this.folders.has(node), isTaken: false };
    const isElsewhere = pod && !x.isMember(pod) && node !== this.home;
    if (!pod || isElsewhere || x.volumeBlockedReason(this.volume) || x.mountProblem(this.volume, pod, folder))
      return this.settle(node);
    this.running.set(node, { pod, scope: pod.metadata.labels?.[x.SCOPE_LABEL] });
    this.stamps.set(node, x.stampFor(this.volume, node));
    if (!x.isMember(pod)) this.checkServed(node);
  }

  private settle(node: string): void {
    const stamp = this.stamps.get(node);
    const { type } = x.classifyFolder({ volume: this.volume, revision: this.revision }, node, stamp);
    if (type === "Current") return;
    if (type !== "Continued") {
      this.folders.delete(node);
      this.stamps.delete(node);
      return;
    }
    if (stamp?.member && !this.homes.has(`${stamp.member.token} ${node}`))
      throw new Error(`the folder of a standby on ${node} passes for the last leader's`);
    this.stamps.set(node, { epoch: x.epochOf(this.volume) });
  }

  /** A member takes the lock, unless it lacks a commit of its generation. */
  elect(node: string): void {
    const process = this.running.get(node);
    const rows = this.folders.get(node);
    const lock = this.state.get(process?.scope ?? "");
    if (!process || !lock || !rows || !this.isUp(node) || !this.pods.includes(process.pod)) return;
    if (this.commits.get(process.scope!)?.some((row) => !rows.includes(row))) return;
    this.store(
      withAnnotations(lock, { leader: process.pod.metadata.name, [x.LAST_HOLDER]: process.pod.metadata.name }),
    );
    // The voters of an election no longer follow the old leader.
    for (const other of this.running.values()) if (other.scope === process.scope) other.isLeader = other === process;
    this.checkServed(node);
  }

  /** Each primary writes a row. A member acknowledges it once a standby on one of `nodes` has it too. */
  write(nodes = [...this.nodes.keys()]): void {
    for (const [own, { isLeader, pod, scope }] of this.running) {
      if (scope && !isLeader) continue;
      const rows = this.folders.get(own)!;
      const row = this.revision++;
      rows.push(row);
      const standbys = nodes.filter((one) => one !== own && this.isUp(one) && this.running.get(one)?.scope === scope);
      // A pod whose volume has left its lost node is in no Service.
      const isReached = this.isUp(own) && this.pods.includes(pod) && (own === this.home || this.state.has(scope ?? ""));
      if (!isReached || (scope && standbys.length === 0)) continue;
      this.acknowledged.push(row);
      if (scope === undefined) continue;
      this.commits.set(scope, [...rows]);
      for (const node of standbys) {
        this.folders.set(node, [...rows]);
        Object.assign(this.running.get(node)!.pod, { status: { conditions: [{ type: "Ready", status: "True" }] } });
      }
    }
  }

  /** Starts a restore of the first half of the rows, or a move. */
  replace(source: "snapshot" | "move", node = this.home): void {
    if (x.activeReplacementOf(this.volume) || (source === "move" && node === this.home)) return;
    const from = node !== this.home && (source === "move" || this.isUp(this.home)) ? this.home : undefined;
    const first = { id: `q${this.revision++}`, source, node, from, volumes: ["pv"], since: 0, revision: 0 };
    this.backup = this.acknowledged.slice(0, this.acknowledged.length / 2);
    this.volume = (
      record(this.observed, this.volume, { ...first, phase: "Checking" }) as { volume: PersistentVolume }
    ).volume;
  }

  /** One step of the replacement: of its node, or else of its controller. */
  advance(): void {
    const current = x.activeReplacementOf(this.volume);
    const node = x.actingNode(this.volume);
    if (current === undefined) return;
    const { id, phase, source } = current;
    if (node && this.isUp(node) && !x.phaseReportOf(this.volume)) {
      if (x.phaseRule(phase).blocks && this.running.has(node)) return;
      if (phase !== "Switching" && !this.running.has(node)) this.settle(node);
      if (phase === "SendingChanges") this.backup = [...this.folders.get(node)!];
      this.volume = x.withRecord(this.volume, { report: { id, phase } });
      if (phase !== "Switching") return;
      // The switch and its record are one step, since the model has no folder for an undo.
      this.folders.set(node, [...this.backup]);
      this.stamps.set(node, { epoch: x.epochOf(this.volume) + 1 });
      if (source === "snapshot") this.undone.push(...this.acknowledged.splice(this.backup.length));
    }
    for (const action of advanceReplacement(this.observed, this.volume, { id, source }) ?? [])
      if (action.type === "writeRecord") this.volume = action.volume;
      else if (action.type === "stopPod") this.stop(action.pod);
  }

  private get observed(): ClaimObserved {
    const claim = { metadata: { name: "data" }, spec: {} };
    const pods = this.pods.filter(({ spec }) => spec.nodeName);
    return { claim, pods, volumes: [this.volume], classes: [], node: (name) => this.nodes.get(name) };
  }

  /** Runs everything in turn. `order` is that of the nodes' agents and members. */
  converge(order = [...this.nodes.keys()]): void {
    for (let round = 0; round < 30; round++) {
      this.createPods();
      this.control();
      this.advance();
      for (const node of order) this.runAgent(node);
      const leads = ([node, one]: [string, Process]): boolean =>
        one.isLeader === true && this.isUp(node) && this.state.has(one.scope!);
      for (const node of order) if (![...this.running].some(leads)) this.elect(node);
      if (round % 10 === 5) this.write(order);
    }
  }

  private checkServed(node: string): void {
    const rows = new Set(this.folders.get(node));
    if (this.acknowledged.some((row) => !rows.has(row))) throw new Error(`${node} serves without a commit`);
    if (this.undone.some((row) => rows.has(row))) throw new Error(`${node} undoes a restore`);
  }
}
