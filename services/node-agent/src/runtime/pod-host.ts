import { existsSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Node, Pod, Service } from "@trireme/api";
import type { DeepPartial, PodSandboxConfig } from "@trireme/cri";
import { type DnsSettings, dnsServersFor, dnsSettings, hostsFile } from "./pod-files.ts";
import { logDirectoryName, sandboxConfig } from "../model/spec/cri-config.ts";
import type { EnvironmentSources } from "../model/spec/environment.ts";
import type { NodeIdentity } from "../model/facts.ts";
import type { CgroupPaths } from "./pod-cgroups.ts";

export interface PodHostOptions {
  readonly node: NodeIdentity;
  /** Root directory for pod logs. */
  readonly logRoot: string;
  readonly cgroups: CgroupPaths;
  /** Path of the seccomp profile for sandboxes. */
  readonly seccompFile: string;
  readonly clusterDomain: string;
  /** The node's own resolver configuration. */
  readonly hostDns: DnsSettings;
  readonly allocatable: EnvironmentSources["allocatable"];
  readonly nodes: { list(): readonly Node[] };
  readonly services: { list(): readonly Service[] };
}

/** Node-specific pod settings: addresses, directories, cgroups and DNS. */
export class PodHost {
  readonly node: NodeIdentity;
  readonly seccompFile: string;
  private readonly options: PodHostOptions;

  constructor(options: PodHostOptions) {
    this.node = options.node;
    this.seccompFile = options.seccompFile;
    this.options = options;
  }

  logDirectory(namespace: string, name: string, uid: string): string {
    return join(this.options.logRoot, logDirectoryName(namespace, name, uid));
  }

  sandboxConfig(pod: Pod, attempt: number, rootId: number | undefined): DeepPartial<PodSandboxConfig> {
    const { cgroups, clusterDomain, hostDns, nodes, seccompFile } = this.options;
    const { namespace = "default", name, uid = "" } = pod.metadata;
    return sandboxConfig(pod, attempt, {
      cgroupParent: cgroups.pathOf(uid),
      logDirectory: this.logDirectory(namespace, name, uid),
      seccompFile,
      rootId,
      clusterDomain,
      dns: dnsSettings(pod, dnsServersFor(this.node.address, nodes.list()), clusterDomain, hostDns),
    });
  }

  /** Returns the inputs to a pod's environment and downward API files, except Services, ConfigMaps and Secrets. */
  environmentSources(pod: Pod, podIP: string): EnvironmentSources {
    return {
      nodeName: this.node.name,
      hostIP: this.node.address,
      podIP: pod.spec.hostNetwork ? this.node.address : podIP,
      allocatable: this.options.allocatable,
      services: new Map(),
      config: () => undefined,
    };
  }

  /** The content of the pod's /etc/hosts. */
  async hostsFile(pod: Pod, podIP: string): Promise<string> {
    const hosts = pod.spec.hostNetwork ? await readFile("/etc/hosts", "utf8").catch(() => "") : "";
    return hostsFile(
      pod,
      podIP,
      this.options.clusterDomain,
      { address: this.node.address, hosts },
      this.options.services.list(),
    );
  }
}

/** Returns the machine's resolver configuration. */
export function readResolvConf(): string {
  return existsSync("/etc/resolv.conf") ? readFileSync("/etc/resolv.conf", "utf8") : "";
}
