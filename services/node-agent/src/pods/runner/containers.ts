import { readFileSync } from "node:fs";
import { release } from "node:os";
import { join } from "node:path";
import {
  type Container,
  DIRECT_STREAMS,
  type EphemeralContainer,
  type Pod,
  STOP_SIGNAL,
  ULIMITS,
  formatUlimits,
  parseUlimits,
} from "@trireme/api";
import { type Clock, TriremeError, ignoring } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import type { ClusterSettings } from "@trireme/contracts";
import { USERS } from "@trireme/machine";
import { type ShareBounds, Shares } from "@trireme/overload";
import { claimNamesOf } from "@trireme/scheduling";
import type { LogFiles } from "../../runtime/logs/log-files.ts";
import { findContainer } from "../../model/containers.ts";
import { containerConfig } from "../../model/spec/cri-config.ts";
import { type KeyValues, environmentNeeds, environmentOf } from "../../model/spec/environment.ts";
import { type ContainerFact, type PodFacts, newestOf } from "../../model/facts.ts";
import { isContainerRunning } from "../../model/lifecycle/killing.ts";
import type { PodActor, PodEvents } from "../../model/lifecycle/messages.ts";
import { securityEdit } from "../../model/spec/oci-spec.ts";
import { limitsIn } from "../../model/limits.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import type { PodHost } from "../../runtime/pod-host.ts";
import { type ImageUser, nonRootError, parseImageUser, userIdError, userSettings } from "../../model/spec/run-as.ts";
import type { BridgePorts } from "../../traffic/network/bridge-ports.ts";
import type { PolicyGate } from "../../traffic/policy/enforcer.ts";
import type { DirectStreams } from "../../runtime/direct-streams.ts";
import type { ImageQuarantine } from "../../runtime/image-quarantine.ts";
import type { RecordShares } from "../../runtime/record-shares.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import type { StepOf } from "../../model/step.ts";
import { grantedLimit, parseNodeLimits, withUlimits } from "../../runtime/ulimits.ts";
import type { UserNamespaces } from "../../runtime/user-namespaces.ts";
import type { ConfigSource } from "../../cluster/config-source.ts";
import { rejectCheckpoint } from "../images/checkpoints.ts";
import type { LifecycleHooks } from "./hooks.ts";
import type { PodVolumes } from "./pod-volumes.ts";
import type { ServiceLinks } from "./service-links.ts";
import { hasPredecessor } from "../../model/predecessor.ts";

/** Extra grace period after a preStop hook has used up the pod's grace period, as in kubelet. */
const AFTER_HOOK_SECONDS = 2;
const MAX_SIGNAL = 64;

export interface ContainerRunnerOptions {
  readonly cri: Cri;
  readonly content: ContentStore;
  readonly index: RuntimeIndex;
  readonly host: PodHost;
  readonly users: UserNamespaces;
  readonly quarantine: ImageQuarantine;
  readonly records: RecordShares;
  readonly cgroups: Pick<PodCgroups, "withinBudget">;
  readonly volumes: PodVolumes;
  readonly hooks: LifecycleHooks;
  readonly config: ConfigSource;
  readonly links: ServiceLinks;
  readonly logs: LogFiles;
  readonly direct: DirectStreams;
  readonly policies: PolicyGate;
  readonly ports: Pick<BridgePorts, "bind">;
  /** Throws if fencing or the disk budget forbids the start of the pod's containers. */
  readonly permit?: ((pod: Pod) => Promise<void>) | undefined;
  readonly settings: { readonly current: ClusterSettings };
  /** Maximum number of concurrent container starts. */
  readonly parallel: ShareBounds;
  readonly events: PodEvents;
  readonly clock: Clock;
}

/** Creates, starts, stops and removes containers. */
export class ContainerRunner {
  private readonly options: ContainerRunnerOptions;
  private readonly starts: Shares;

  constructor(options: ContainerRunnerOptions) {
    this.options = options;
    this.starts = new Shares(options.parallel);
  }

  async start(pod: Pod, facts: PodFacts, step: StepOf<"startContainer">): Promise<ContainerFact> {
    const { cri, events, index, logs, policies, ports, volumes } = this.options;
    const { namespace = "default", name, uid = "" } = pod.metadata;
    const hasClaims = claimNamesOf(pod).length > 0;
    if (hasClaims && hasPredecessor(pod, await index.readLivePods(namespace, name)))
      throw new TriremeError("Conflict", "waiting until the deleted pod of this name has stopped using the volumes");
    const { sandboxId } = step;
    const container = findContainer(pod, step.name)!;
    const edit = securityEdit(pod, container, release(), sandboxId);
    const id = step.createdId ?? (await this.create(pod, facts, step));
    // Index the container before it starts, since it may exit before the runtime first lists it.
    index.add(id, { uid, sandboxId });
    await this.setUlimits(pod, step, id);
    if (edit !== undefined) await cri.editSpec(id, edit);
    const sandbox = facts.runtime.sandboxes[0]!;
    if (step.volumeImages !== undefined)
      await volumes.bindImages(pod, container, id, await this.environmentOf(pod, container, sandbox.ip));
    if (pod.spec.hostNetwork !== true) await ports.bind(sandbox);
    await policies.enforced(pod, sandbox.ip);
    await this.options.permit?.(pod);
    const start = () => this.starts.run(facts.runtime.namespace, () => cri.startContainer(id));
    const isDirect = step.attempt === 0 && pod.metadata.annotations?.[DIRECT_STREAMS] === step.name;
    await (isDirect ? this.options.direct.divert(id, { namespace, tty: container.tty }, start) : start());
    events.normal(pod, "Started", `Started container ${step.name}`);
    const started = await index.readContainer(id, sandboxId);
    if (started === undefined)
      throw new TriremeError("NotFound", `container ${step.name} was removed after it started`);
    await logs.link({ namespace, name, uid }, started);
    await logs.removeOlder({ namespace, name, uid }, started);
    return started;
  }

  /** Stops containers in parallel and reports each exit to the pod's actor. */
  async kill(facts: PodFacts, step: StepOf<"kill">, actor: PodActor): Promise<void> {
    const { clock } = this.options;
    await Promise.all(
      step.containers.map(async (running) => {
        const container = await this.stop(facts, step, running);
        actor.send({ type: "container", container, at: clock.now() });
      }),
    );
  }

  async remove(id: string): Promise<void> {
    await this.options.cri.removeContainer(id);
  }

  private async stop({ pod, runtime }: PodFacts, step: StepOf<"kill">, running: ContainerFact): Promise<ContainerFact> {
    const { clock, cri, events, hooks, index } = this.options;
    const { graceSeconds } = step;
    let elapsed = 0;
    if (pod !== undefined) {
      events.normal(pod, "Killing", step.why ?? `Stopping container ${running.name}`);
      elapsed = await hooks.preStop(pod, running, runtime.sandboxes[0]?.ip ?? "", graceSeconds);
    }
    const remaining = elapsed === 0 ? graceSeconds : Math.max(AFTER_HOOK_SECONDS, graceSeconds - elapsed);
    const signal = Number(pod?.metadata.annotations?.[STOP_SIGNAL + running.name]);
    const hasOwnSignal = remaining > 0 && Number.isInteger(signal) && signal >= 1 && signal <= MAX_SIGNAL;
    if (hasOwnSignal) await this.stopWith(signal, running.id, remaining);
    else await cri.stopContainer(running.id, remaining);
    const stopped = await index.readContainer(running.id, running.sandboxId);
    return stopped ?? { ...running, state: "exited", finishedAt: clock.now(), exitCode: 137 };
  }

  /** CRI sends only the signal of the image. It kills what is left, and stops the container if the signal fails. */
  private async stopWith(signal: number, id: string, graceSeconds: number): Promise<void> {
    const { cri } = this.options;
    try {
      await ignoring(["NotFound", "Timeout"], cri.signalAndWait(id, signal, graceSeconds * 1000));
    } catch (thrown) {
      await cri.stopContainer(id, graceSeconds);
      throw thrown;
    }
    await cri.stopContainer(id, 0);
  }

  private async create(pod: Pod, facts: PodFacts, step: StepOf<"startContainer">): Promise<string> {
    const { cgroups, cri, events, host, quarantine, records, settings, users, volumes } = this.options;
    const { attempt, crashStep, imageRef, sandboxId, volumeImages } = step;
    const container = findContainer(pod, step.name)!;
    const podIP = facts.runtime.sandboxes[0]!.ip;
    const imageUser = await this.imageUserOf(pod, container, imageRef);
    const env = await this.environmentOf(pod, container, podIP);
    const rootId = await users.rootIdOf(pod, sandboxId);
    const created = containerConfig(pod, container, {
      attempt,
      crashStep,
      imageRef,
      env,
      mounts: await volumes.mount(pod, container, { attempt, podIP, env, volumeImages }),
      devices: volumes.devices(pod, container),
      logPath: join(container.name, `${attempt}.log`),
      memoryBytes: host.environmentSources(pod, podIP).allocatable.memoryBytes,
      seccompDefault: settings.current["pods.seccomp-default"],
      limits: cgroups.withinBudget(facts.runtime.uid, limitsIn(pod, container)),
      imageUser,
      rootId,
      ...targetOf(container, facts),
    });
    const sandbox = host.sandboxConfig(pod, step.sandboxAttempt, rootId);
    const { namespace } = facts.runtime;
    const id = await this.starts.run(namespace, async () => {
      // Last, since any pull can add a name to the image.
      await rejectCheckpoint(cri, this.options.content, imageRef);
      const added = await quarantine.run(namespace, imageRef, () => cri.createContainer(sandboxId, created, sandbox));
      await records.admit(namespace, added);
      return added;
    });
    events.normal(pod, "Created", `Created container: ${container.name}`);
    return id;
  }

  /** CRI has no field for ulimits, so they are added to the specification of the created container. Idempotent. */
  private async setUlimits(pod: Pod, { name, sandboxId }: StepOf<"startContainer">, id: string): Promise<void> {
    const wanted = parseUlimits(pod.metadata.annotations?.[ULIMITS + name]);
    if (wanted.length === 0) return;
    const read = (path: string): string => readFileSync(`/proc/${path}`, "utf8");
    // The sandbox has inherited the limits of containerd, which are not those of the agent.
    const { pid } = await this.options.cri.podSandboxProcess(sandboxId);
    const node = parseNodeLimits(read(`${pid}/limits`), read("self/status"), read("sys/fs/nr_open"));
    const granted = wanted.map((limit) => grantedLimit(limit, node));
    const lowered = granted.filter(({ hard }, i) => hard < wanted[i]!.hard);
    if (lowered.length > 0) {
      const message = `Container ${name} gets the highest limits that the node grants: ${formatUlimits(lowered)}`;
      this.options.events.warning(pod, "UlimitsLowered", message);
    }
    await this.options.cri.editSpec(id, (json) => withUlimits(json, granted));
  }

  /** Returns the environment of a container. Reads the ConfigMaps and Secrets that it references. */
  private async environmentOf(pod: Pod, container: Container, podIP: string): Promise<ReadonlyMap<string, string>> {
    const data = new Map<string, KeyValues | undefined>();
    for (const { kind, name } of environmentNeeds(container)) {
      data.set(`${kind}/${name}`, await this.options.config.get(kind, pod.metadata.namespace ?? "default", name));
    }
    return environmentOf(pod, container, {
      ...this.options.host.environmentSources(pod, podIP),
      services: await this.options.links.variablesFor(pod),
      config: (kind, name) => data.get(`${kind}/${name}`),
    });
  }

  /** Looks up the image's user, unless `runAsUser` overrides it. Throws if the container may not run as its user. */
  private async imageUserOf(pod: Pod, container: Container, imageRef: string): Promise<ImageUser> {
    const settings = userSettings(pod, container);
    const user = parseImageUser(settings.user === undefined ? await this.options.cri.imageUser(imageRef) : "");
    const reserved = pod.spec.hostUsers === false ? [] : Object.values(USERS);
    const error = userIdError(settings, user, reserved) ?? nonRootError(settings, user, container.name);
    if (error !== undefined) throw new TriremeError("Invalid", error);
    return user;
  }
}

/** The container whose process namespace an ephemeral container joins. */
function targetOf(container: EphemeralContainer, { runtime }: PodFacts): { readonly targetId?: string } {
  const name = container.targetContainerName ?? "";
  if (name === "") return {};
  const target = newestOf(runtime, name);
  if (target !== undefined && isContainerRunning(target)) return { targetId: target.id };
  throw new TriremeError("Invalid", `unable to find target container "${name}": it is not running`);
}
