import { readFile } from "node:fs/promises";
import type { Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import { USERNS_HANDLER, runTool, writeIfChanged } from "@trireme/machine";
import { type ShareBounds, Shares } from "@trireme/overload";
import type { TenantSource } from "../../cluster/tenants.ts";
import type { PodFacts, SandboxFact } from "../../model/facts.ts";
import { graceOf } from "../../model/lifecycle/killing.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import type { PodHost } from "../../runtime/pod-host.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { SANDBOX_SECCOMP } from "../../runtime/sandbox-seccomp.ts";
import type { UserNamespaces } from "../../runtime/user-namespaces.ts";
import { awaitOpenRequests, requestWaitMs } from "../../traffic/drain/open-requests.ts";
import { repeatSynsCommand } from "../../traffic/proxy/waiting.ts";
import { openPorts } from "../probes/open-ports.ts";
import { fitsUserNamespace } from "./default-user-namespace.ts";
import type { RuntimeHandlers } from "./runtime-handlers.ts";
import type { PodVolumes } from "./pod-volumes.ts";
import { dockerResolverRules } from "../../runtime/pod-files.ts";

export interface SandboxRunnerOptions {
  readonly cri: Cri;
  readonly index: RuntimeIndex;
  readonly host: PodHost;
  readonly users: UserNamespaces;
  readonly cgroups: PodCgroups;
  readonly tenants: Pick<TenantSource, "resolve">;
  readonly volumes: PodVolumes;
  readonly runtimes: RuntimeHandlers;
  /** Concurrency limit, applied separately to sandbox creation and removal. */
  readonly parallel: ShareBounds;
  readonly clock: Clock;
}

/** Creates and removes pod sandboxes. */
export class SandboxRunner {
  private readonly options: SandboxRunnerOptions;
  private readonly creations: Shares;
  private readonly removals: Shares;

  constructor(options: SandboxRunnerOptions) {
    this.options = options;
    this.creations = new Shares(options.parallel);
    this.removals = new Shares(options.parallel);
  }

  async create(desired: Pod, attempt: number): Promise<SandboxFact> {
    const { cgroups, clock, cri, host, index, runtimes, tenants, users, volumes } = this.options;
    const tenancy = await tenants.resolve(desired.metadata.namespace ?? "");
    const pod = tenancy?.hasUserNamespaces ? await this.withUserNamespace(desired) : desired;
    const { runtimeClassName = "" } = pod.spec;
    const defaultHandler = pod.spec.hostUsers === false ? USERNS_HANDLER : "";
    const handler = runtimeClassName === "" ? defaultHandler : await runtimes(runtimeClassName);
    // Create the cgroup before the sandbox, so that its limits apply from the first process.
    cgroups.ensure(pod, tenancy?.account);
    writeIfChanged(host.seccompFile, SANDBOX_SECCOMP);
    const id = await users.withRange(pod, handler, (rootId) =>
      this.creations.run(pod.metadata.namespace ?? "", () =>
        cri.runPodSandbox(host.sandboxConfig(pod, attempt, rootId), handler),
      ),
    );
    index.add(id, { uid: pod.metadata.uid ?? "", sandboxId: id });
    const ip = pod.spec.hostNetwork ? host.node.address : ((await cri.podSandboxStatus(id)).network?.ip ?? "");
    await volumes.writeHosts(pod, ip);
    const rules = dockerResolverRules(pod, host.node.address);
    if (rules !== undefined) {
      const { pid } = await cri.podSandboxProcess(id);
      const script = `nft -f - && echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet && ${repeatSynsCommand(pod)}`;
      await runTool("nsenter", [`--net=/proc/${pid}/ns/net`, "sh", "-c", script], rules);
    }
    return { id, attempt, ready: true, ip, createdAt: clock.now() };
  }

  /** Waits for the requests that clients have open with a pod, before its containers get their signal. */
  async finishRequests({ ended, pod, runtime }: PodFacts): Promise<void> {
    const { clock, cri } = this.options;
    const [sandbox] = runtime.sandboxes;
    const timeoutMs = requestWaitMs(pod!, ended?.graceSeconds ?? graceOf(pod!));
    if (timeoutMs === 0 || !sandbox?.ready) return;
    const { pid } = await cri.podSandboxProcess(sandbox.id);
    await awaitOpenRequests({ pid, ports: await openPorts(pid) }, timeoutMs, clock);
  }

  async stop(id: string, namespace: string): Promise<void> {
    await this.removals.run(namespace, () => this.options.cri.stopPodSandbox(id));
  }

  async remove(id: string, namespace: string): Promise<void> {
    await this.removals.run(namespace, () => this.options.cri.removePodSandbox(id));
  }

  /** Returns the pod with `hostUsers: false`, if this node can run it so. */
  private async withUserNamespace(pod: Pod): Promise<Pod> {
    const { users, volumes } = this.options;
    if (!(await users.isSupported())) return pod;
    const fits = fitsUserNamespace(pod, await volumes.pathsOf(pod), await readFile("/proc/self/mountinfo", "utf8"));
    return fits ? { ...pod, spec: { ...pod.spec, hostUsers: false } } : pod;
  }
}
