import { type Alert, type HealthReport, type KubeObject, formatTime } from "@trireme/api";
import { EXPIRES_ANNOTATION, type ListedCredential } from "@trireme/contracts";
import { CLUSTER_NAMESPACE, type HealthFacts, type Memory, decideReport } from "@trireme/health";
import type { Cluster } from "./cluster.ts";

/** The certificate of the administrator, or the token of CI. */
export interface Credential {
  readonly name: "admin" | "ci";
  readonly issuedAt: number;
  readonly expiresAt: number;
}

/** The user of CI belongs to this project. */
const OF_CI = "shop";
const NOTHING = {
  workloads: [],
  pods: [],
  replicaSets: [],
  claims: [],
  events: [],
  autoscalers: [],
  loads: [],
  routes: [],
  routeFaults: [],
  certificates: [],
  servedHosts: [],
  evidence: new Map(),
} as const;

/** Does the work of the health controller, with its real decision. */
export class Reports {
  private readonly cluster: Cluster;
  private readonly reports = new Map<string, HealthReport>();
  private readonly memories = new Map<string, Memory>();

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  get alerts(): (Alert & { readonly namespace: string })[] {
    return [...this.reports].flatMap(([namespace, { alerts = [] }]) => alerts.map((one) => ({ ...one, namespace })));
  }

  /** Decides for the present facts, and again at each of the decision's deadlines before `until`. */
  update(credentials: readonly Credential[], until: number): void {
    for (const namespace of [CLUSTER_NAMESPACE, ...this.cluster.projects.map(({ name }) => name)]) {
      const facts = this.factsOf(namespace, credentials);
      for (let { now } = facts; now < until;) {
        const decision = decideReport({ ...facts, now }, this.reports.get(namespace), this.memories.get(namespace));
        const { alerts, memory, safeguards, wakeAt } = decision;
        this.reports.set(namespace, { metadata: { name: namespace }, alerts, safeguards });
        this.memories.set(namespace, memory);
        now = wakeAt;
      }
    }
  }

  /** A new leader has only the reports. */
  changeLeader(): void {
    this.memories.clear();
  }

  private factsOf(namespace: string, credentials: readonly Credential[]): HealthFacts {
    const { machines, nodes, now, projects, settingsObject: settings } = this.cluster;
    const clusterAlerts = this.reports.get(CLUSTER_NAMESPACE)?.alerts ?? [];
    const common = { ...NOTHING, namespace, now, nodes, settings, clusterAlerts };
    const project = projects.find(({ name }) => name === namespace);
    if (project !== undefined) {
      const { backups, clones, object, volume } = project;
      const accounts = credentials.filter(({ name }) => name === "ci" && namespace === OF_CI).map(accountOf);
      return { ...common, project: object, volumes: [volume], backups, clones, accounts };
    }
    const cluster = {
      servers: [],
      disks: new Map(machines.map((one) => [one.name, { usedBytes: one.usedBytes, capacityBytes: one.diskBytes }])),
      backups: projects.flatMap(({ backups }) => backups),
      volumes: projects.map(({ volume }) => volume),
      clientCertificates: credentials.filter(({ name }) => name === "admin").map(certificateOf),
    };
    return { ...common, volumes: [], backups: [], clones: [], cluster };
  }
}

function accountOf({ expiresAt, issuedAt, name }: Credential): KubeObject {
  const annotations = { [EXPIRES_ANNOTATION]: formatTime(expiresAt) };
  return { metadata: { name, creationTimestamp: formatTime(issuedAt), annotations } };
}

function certificateOf({ expiresAt, issuedAt, name }: Credential): ListedCredential {
  return { kind: "certificate", id: name, user: name, firstUsedAt: issuedAt, issuedAt, expiresAt };
}
