/**
 * Cluster-wide settings, stored as keys of a ConfigMap that servers and agents read from their caches. A missing key
 * takes its default value.
 */
import {
  type ConfigMap,
  type FieldError,
  type KubeObject,
  POD_SECURITY_LEVELS,
  type PodSecurityPolicy,
  Problems,
  closest,
  dnsLabelProblems,
  dnsSubdomainProblems,
  isPodSecurityVersion,
  parseIpv4Range,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { parseSourceRange } from "../ingress/options.ts";
import { BACKUP_KEEP_DAYS, BACKUP_PEERS, BACKUP_REPOSITORY, BACKUP_SCHEDULE } from "./backup.ts";
import { EVICTION_SETTING } from "./eviction.ts";
import { LOAD_BALANCER_SETTING } from "./load-balancer.ts";
import { registries } from "./registries.ts";
import { type Setting, choice, integer, limit, names, pattern, seconds } from "./setting.ts";
import { stubDomains } from "./stub-domains.ts";
import { ADDRESS_HOOK_SETTING, VIRTUAL_IP_SETTING } from "./virtual-ip.ts";
import { isSharedName } from "../ingress/shared-certificates.ts";

export const SETTINGS_CONFIGMAP = { namespace: "kube-system", name: "trireme-settings" } as const;

/** Lowest allowed PID limit: enough for the container runtime and a shell. */
const MIN_PIDS = 64;
/** The Linux kernel's PID_MAX_LIMIT. */
const MAX_PIDS = 4_194_304;
/** Default PID limit. Enough for heavily threaded JVMs and databases, but only 1/8 of a small node's 32,768 PIDs. */
const DEFAULT_PIDS = 4096;

const DAY_SECONDS = 86_400;
const MAX_TRANSITION_SECONDS = DAY_SECONDS;

/** The minimum outlasts the failover from a dead server. The default also outlasts a crash of a busy agent. */
const FENCING_SECONDS = { min: 8, default: 15, max: 600 };

/** Matches namespaced sysctls. Pods must not change node-level sysctls. */
const NAMESPACED_SYSCTL = /^(?:kernel\.(?:shm|msg|sem)[\w.]*|(?:fs\.mqueue|net)\.[\w.-]*)\*?$/;

const isVersion = (help: string): Setting<string> =>
  pattern(isPodSecurityVersion, '"latest" or "v1.x"', "latest", `The Kubernetes version whose checks ${help}`);

/** Defines a setting that holds a YAML file. The apiserver validates it on its event loop, so it must be small. */
const yamlFile = (help: string): Setting<string> =>
  pattern((text) => text.length <= 32 * 1024, "a YAML file of at most 32 KiB", "", help);

const ipv4Ranges = (help: string): Setting<readonly string[]> =>
  names((text) => parseIpv4Range(text) !== undefined, "IPv4 addresses, or CIDRs without host bits", help);

export const CLUSTER_SETTINGS = {
  "pod-security.enforce": choice(
    POD_SECURITY_LEVELS,
    "privileged",
    "Pod Security level, or set of rules, that new pods must meet. A namespace can override it with a label.",
  ),
  "pod-security.enforce-version": isVersion("pod-security.enforce applies."),
  "pod-security.audit": choice(
    POD_SECURITY_LEVELS,
    "privileged",
    "Pod Security level whose violations are logged. A namespace can override it with a label.",
  ),
  "pod-security.audit-version": isVersion("pod-security.audit applies."),
  "pod-security.warn": choice(
    POD_SECURITY_LEVELS,
    "baseline",
    "Pod Security level whose violations return a warning. A namespace can override it with a label.",
  ),
  "pod-security.warn-version": isVersion("pod-security.warn applies."),
  "pod-security.exempt-namespaces": names(
    (name) => dnsLabelProblems(name).length === 0,
    "names of namespaces",
    "Namespaces that are exempt from Pod Security, regardless of their labels.",
  ),
  "pod-security.exempt-usernames": names(
    () => true,
    "names of users",
    "Users whose pods are exempt from Pod Security. Does not apply to workloads, whose pods are created by controllers.",
  ),
  "pod-security.exempt-runtime-classes": names(
    (name) => dnsSubdomainProblems(name).length === 0,
    "names of runtime classes",
    "Runtime classes whose pods are exempt from Pod Security.",
  ),
  "pods.pids-limit": limit(MIN_PIDS, MAX_PIDS, DEFAULT_PIDS, "Maximum number of processes and threads per pod."),
  "pods.seccomp-default": choice(
    ["RuntimeDefault", "Unconfined"],
    "RuntimeDefault",
    "Filter of system calls (seccomp profile) for containers that do not specify one. Unconfined filters nothing.",
  ),
  "network.encryption": choice(
    ["none", "wireguard"],
    "none",
    "Encryption of the traffic between pods of different nodes. Requires WireGuard on all nodes.",
  ),
  "network.cloud-metadata": choice(
    ["deny", "allow"],
    "deny",
    "Whether pods may connect to the cloud's metadata service, which returns the credentials of their node.",
  ),
  "network.metrics-clients": ipv4Ranges(
    "Clients outside the cluster, such as Prometheus, that may connect to the metrics ports. They still need a token.",
  ),
  "network.routed-networks": ipv4Ranges(
    "Networks from and to which the nodes forward packets for anyone. For a node that is also a router.",
  ),
  "network.virtual-ip": VIRTUAL_IP_SETTING,
  "network.virtual-ip-api": choice(
    ["holder", "published"],
    "holder",
    "Who reaches the API at network.virtual-ip. holder: clients that its node's firewall admits. published: everyone.",
  ),
  "network.address-hook": ADDRESS_HOOK_SETTING,
  "pods.allowed-unsafe-sysctls": names(
    (name) => NAMESPACED_SYSCTL.test(name),
    "namespaced sysctls, or prefixes of them such as net.core.*",
    "Sysctls that pods may set in addition to the safe ones.",
  ),
  "nodes.eviction-hard": EVICTION_SETTING,
  "nodes.eviction-pressure-transition-seconds": seconds(
    MAX_TRANSITION_SECONDS,
    300,
    "How long a node still accepts no new pods after a shortage according to nodes.eviction-hard has ended.",
  ),
  "nodes.fencing-seconds": seconds(
    FENCING_SECONDS.max,
    FENCING_SECONDS.default,
    "How long a node that cannot reach the servers waits before it kills the pods that request fencing.",
    FENCING_SECONDS.min,
  ),
  "volumes.keep-deleted-seconds": seconds(
    7 * DAY_SECONDS,
    DAY_SECONDS,
    "How long a node keeps the data of a deleted volume for `tri undo`, unless the node needs the disk space.",
  ),
  "services.load-balancer": LOAD_BALANCER_SETTING,
  "logs.keep-days": integer(0, 365, 7, "How long nodes keep the logs and crash reports of ended containers."),
  "logs.keep-mib": integer(0, 1024 * 1024, 1024, "Disk space per node for the logs of ended containers."),
  "dns.stub-domains": stubDomains(
    "Domains whose names the cluster DNS forwards to their own servers. Does not apply to the domain of the cluster.",
  ),
  "ingress.acme-directory": pattern(
    (text) => text === "" || (text.startsWith("https://") && URL.canParse(text)),
    'an HTTPS URL such as "https://acme-v02.api.letsencrypt.org/directory"',
    "",
    "URL of the ACME issuer of the certificates for host names. Setting it accepts the issuer's terms.",
  ),
  "ingress.acme-email": pattern(
    (text) => /^(?:[^\s@,?]+@[^\s@,?]+)?$/.test(text),
    "an e-mail address",
    "",
    "Address to which the ACME issuer sends warnings.",
  ),
  "ingress.acme-ca": pattern(
    (text) => text === "" || /^(?:\s*-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----)+\s*$/.test(text),
    "PEM certificates",
    "",
    "Certificate authorities that the cluster trusts when it connects to a private issuer at ingress.acme-directory.",
  ),
  "ingress.acme-dns-names": names(
    isSharedName,
    'names such as "wiki.example.com", "*.example.com" or, in Punycode, "xn--bcher-kva.example"',
    "Names whose certificates the cluster orders through the DNS hook. They serve the matching hosts of all projects.",
  ),
  "ingress.trusted-proxies": names(
    (text) => parseSourceRange(text) !== undefined,
    "IP addresses or CIDRs",
    "Proxies and load balancers in front of the Ingresses, which may report the address and scheme of their clients.",
  ),
  "ingress.trusted-proxy-protocol": choice(
    ["x-forwarded", "proxy"],
    "x-forwarded",
    "How ingress.trusted-proxies report their clients: with X-Forwarded-* headers, or with the PROXY protocol.",
  ),
  "notifications.allowed-networks": names(
    (text) => parseSourceRange(text) !== undefined,
    "IP addresses or CIDRs",
    "Private networks that the notification channels of projects may reach. The cluster's own addresses stay closed.",
  ),
  "audit.policy": yamlFile("An audit.k8s.io/v1 Policy. Without it, the audit log has writes, and reads of Secrets."),
  "history.keep-days": integer(1, 365, 7, "Days for which changes and events are kept in the history."),
  "history.changes-mib": integer(1, 4096, 256, "Disk space for the history of changes on each server, in MiB."),
  "history.events-mib": integer(1, 4096, 64, "Disk space for the history of events on each server, in MiB."),
  "authentication.config": yamlFile("An AuthenticationConfiguration with the OIDC issuers whose tokens are accepted."),
  "images.registries": registries("Mirrors and private CAs of image registries."),
  "backup.peers": BACKUP_PEERS,
  "backup.repository": BACKUP_REPOSITORY,
  "backup.schedule": BACKUP_SCHEDULE,
  "backup.keep-days": BACKUP_KEEP_DAYS,
  "backup.verify-days": integer(0, 365, 7, "Days between verifications of each project's backups. 0 means never."),
  "clones.max-per-project": integer(0, 100, 3, "Clones that a project may have at once, besides one verification."),
  "backup.max-pause-seconds": seconds(3600, 30, "How long one backup may pause the pods that write its volumes.", 1),
} as const satisfies Readonly<Record<string, Setting<unknown>>>;

type SettingKey = keyof typeof CLUSTER_SETTINGS;

export type ClusterSettings = { readonly [K in SettingKey]: (typeof CLUSTER_SETTINGS)[K]["default"] };

/** Reads the settings from the ConfigMap's data. Invalid values are ignored. */
export function clusterSettings(data: ConfigMap["data"]): ClusterSettings {
  const entries = Object.entries<Setting<unknown>>(CLUSTER_SETTINGS).map(([key, setting]) => {
    const text = ownValue(data, key);
    return [key, (text === undefined ? undefined : setting.parse(text)) ?? setting.default];
  });
  return Object.fromEntries(entries) as ClusterSettings;
}

export function isSettingsConfigMap({ metadata }: KubeObject): boolean {
  return metadata.namespace === SETTINGS_CONFIGMAP.namespace && metadata.name === SETTINGS_CONFIGMAP.name;
}

/** Validates the settings. Entries that did not change are accepted, since a newer server may have written them. */
export function validateClusterSettings(next: ConfigMap, old: ConfigMap | undefined): readonly FieldError[] {
  const problems = new Problems();
  const keys = Object.keys(CLUSTER_SETTINGS);
  for (const [key, text] of Object.entries(next.data ?? {})) {
    if (old?.data?.[key] === text) continue;
    const field = `data[${key}]`;
    const setting: Setting<unknown> | undefined = keys.includes(key) ? CLUSTER_SETTINGS[key as SettingKey] : undefined;
    if (setting !== undefined) {
      if (setting.parse(text) === undefined) problems.invalid(field, text, `must be ${setting.format}`);
      continue;
    }
    const suggested = closest(key, keys);
    if (suggested === undefined) problems.notSupported(field, key, keys);
    else problems.invalid(field, key, `unknown setting, did you mean "${suggested}"?`);
  }
  if (Object.keys(next.binaryData ?? {}).length > 0) problems.forbidden("binaryData", "settings must be in `data`");
  return problems.list;
}

/** Returns the default policy for namespaces that have no Pod Security labels. */
export function defaultPodSecurity(settings: ClusterSettings): PodSecurityPolicy {
  return {
    enforce: { level: settings["pod-security.enforce"], version: settings["pod-security.enforce-version"] },
    audit: { level: settings["pod-security.audit"], version: settings["pod-security.audit-version"] },
    warn: { level: settings["pod-security.warn"], version: settings["pod-security.warn-version"] },
  };
}

/** Returns the explanation of a setting, and its default as text. */
export function describeSetting(key: SettingKey): { readonly help: string; readonly fallback: string } {
  const { format, help, default: value }: Setting<unknown> = CLUSTER_SETTINGS[key];
  const fallback = Array.isArray(value) || value === "" ? "none" : String(value);
  return { help: `${help} Must be ${format}. Default: ${fallback}.`, fallback };
}

/** Describes all settings, one per line. */
export function describeClusterSettings(): string {
  return (Object.keys(CLUSTER_SETTINGS) as SettingKey[])
    .map((key) => `${key}: ${describeSetting(key).help}`)
    .join("\n");
}
