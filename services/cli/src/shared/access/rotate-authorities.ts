import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import {
  CONFIGMAPS,
  type ConfigMap,
  NAMESPACES,
  NODES,
  type Namespace,
  type Node,
  REFRESH_COMPLETED,
  REFRESH_REQUESTED,
} from "@trireme/api";
import { errorFrom, hasCode, pollUntil, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { PORTS } from "@trireme/machine";
import {
  ROTATION_PATH,
  ROTATION_PHASES,
  type Rotation,
  type RotationPhase,
  type RotationRequest,
  type RotationStatus,
  bundleOf,
  createRotation,
  encryptForHost,
  includesHost,
  readRotation,
  writePrivateFile,
} from "@trireme/pki";
import { cliError } from "../errors/problem.ts";
import type { Progress } from "../progress.ts";
import { type Access, createAccess } from "./access.ts";
import { type Host, createAllKeys, endOldKeys, isExclusive, listHosts, requestJson } from "./rotate-all.ts";

const POLL_MS = 1_000;
/** Time for processes to reload their files, which they poll every second, and for agents to update pods' volumes. */
const RELOAD_MS = 5_000;

const STEPS: Readonly<Record<RotationPhase, string>> = {
  trust: "trust the new CAs",
  issue: "reissue certificates",
  drop: "drop the old CAs",
  done: "finish",
};

/** The cluster whose CAs are rotated. */
export interface RotationTarget {
  /** The PKI directory of one of its servers. */
  readonly pkiDir: string;
  /** Opens administrator access with the current files. */
  open(): Promise<Access>;
  /** Updates the files that belong to no machine. */
  follow(rotation: Rotation): Promise<void>;
}

/** A rotation that can be started or continued. */
export interface RotationPlan {
  readonly rotation: Rotation;
  /** Set if all keys are replaced, and only these machines get the new ones. */
  readonly hosts: readonly Host[] | undefined;
}

/** Rotates all CAs. A phase starts once every machine has confirmed the previous one. See the DESIGN.md of pki. */
export class AuthorityRotator {
  private readonly target: RotationTarget;
  private readonly timeoutMs: number;
  private readonly progress: Progress;
  private state = "nothing was changed";

  /** `timeoutMs` limits each wait for machines. */
  constructor(target: RotationTarget, timeoutMs: number, progress: Progress) {
    this.target = target;
    this.timeoutMs = timeoutMs;
    this.progress = progress;
  }

  /** Returns the unfinished rotation in its latest phase, if there is one. */
  findUnfinished(): Promise<RotationPlan | undefined> {
    return this.progress.step("check servers", async () => {
      const found = await this.callServers(undefined, async (client, { name }) => ({
        name,
        ...(await statusOf(client)).unfinished,
      }));
      const [latest] = ROTATION_PHASES.toReversed().flatMap((phase) => found.filter((one) => one.phase === phase));
      if (latest?.phase === undefined) return undefined;
      const own = existsSync(this.ownFile) ? (JSON.parse(readFileSync(this.ownFile, "utf8")) as Rotation) : undefined;
      const stored = [own, readRotation(this.target.pkiDir)].find((one) => one?.id === latest.id);
      if (stored === undefined) {
        throw cliError("conflict", `server "${latest.name}" has an unfinished rotation, whose keys this server lacks`, {
          fix: `run this command on ${latest.name}`,
        });
      }
      const hosts = await this.withClient(listHosts);
      const listed = hosts.filter((host) => includesHost(stored.all?.hosts ?? [], host));
      const rotation = { ...stored, phase: latest.phase };
      return { rotation, hosts: stored === own && isExclusive(own, hosts) ? listed : undefined };
    });
  }

  /** Checks that all nodes can rotate, and creates the new keys. Writes nothing. */
  create(replacesAll: boolean): Promise<RotationPlan> {
    return this.progress.step("check nodes", async () => {
      const { pkiDir } = this.target;
      await this.refreshNodes();
      const rotation = await createRotation(pkiDir);
      if (!replacesAll) return { rotation, hosts: undefined };
      const { all, hosts } = await this.withClient((client) => createAllKeys(client, pkiDir));
      return { rotation: { ...rotation, all }, hosts };
    });
  }

  /** Repeats or starts the phase of the plan, and continues up to the phase `last`. */
  async run({ rotation, hosts }: RotationPlan, last: RotationPhase): Promise<void> {
    if (hosts !== undefined || rotation.all === undefined) writePrivateFile(this.ownFile, JSON.stringify(rotation));
    else rmSync(this.ownFile, { force: true });
    const phases = ROTATION_PHASES.slice(ROTATION_PHASES.indexOf(rotation.phase), ROTATION_PHASES.indexOf(last) + 1);
    for (const phase of phases) {
      this.state = `the rotation is paused at "${STEPS[phase]}", and the cluster keeps working`;
      await this.progress.step(STEPS[phase], () => this.enter({ ...rotation, phase }, hosts));
      if (phase !== "drop" || hosts === undefined) continue;
      await this.progress.step("replace the remaining keys", () =>
        this.withClient((client) => endOldKeys(client, hosts)),
      );
    }
    if (last === "done") rmSync(this.ownFile, { force: true });
  }

  /** The rotation that this command runs. Unlike the one in the shared directory, no request can write it. */
  private get ownFile(): string {
    return `${this.target.pkiDir}/own-rotation.json`;
  }

  private async enter(rotation: Rotation, hosts: RotationPlan["hosts"]): Promise<void> {
    await this.callServers(hosts, async (client, { hostId }) => {
      const request: RotationRequest = { rotation, receipt: randomUUID() };
      const body = encryptForHost(JSON.stringify(request), (await statusOf(client)).hostKey, hostId);
      const { receipt } = await requestJson<{ receipt?: string }>(client, "POST", ROTATION_PATH, { body });
      if (receipt !== request.receipt) throw new Error("the response is from another machine");
    });
    if (rotation.phase === "done") return;
    await this.target.follow(rotation);
    await this.awaitPublished(bundleOf(rotation, "ca"));
    await this.refreshNodes();
    await sleep(RELOAD_MS);
  }

  /**
   * Calls the servers among `hosts`, or all recorded ones, in the order of their names, so that the first one decides
   * between concurrent rotations.
   */
  private async callServers<T>(
    hosts: RotationPlan["hosts"],
    call: (client: ApiClient, server: Host) => Promise<T>,
  ): Promise<T[]> {
    const results = new Map<string, T>();
    const read = (file: string): string => readFileSync(`${this.target.pkiDir}/${file}`, "utf8");
    await this.until(async (admin) => {
      for (const host of hosts ?? (await listHosts(admin))) {
        if (host.role !== "server" || results.has(host.name)) continue;
        try {
          const tls = { ca: read("ca.crt"), cert: read("apiserver-client.crt"), key: read("apiserver-client.key") };
          const { client } = createAccess([`${host.address}:${PORTS.https}`], tls);
          results.set(host.name, await call(client, host).finally(() => client.close()));
        } catch (thrown) {
          if (hasCode(thrown, "Conflict")) throw thrown;
          return [`server "${host.name}" has not confirmed: ${errorFrom(thrown).message}`];
        }
      }
      return [];
    }, "start the server, upgrade it to this release, or remove it with `tri server remove`");
    return [...results.values()];
  }

  /** Waits until every namespace has the bundle that its pods read. */
  private awaitPublished(bundle: string): Promise<void> {
    return this.until(async (client) => {
      const maps = await client
        .resource<ConfigMap>(CONFIGMAPS)
        .list({ fieldSelector: "metadata.name=kube-root-ca.crt" });
      const current = new Set(
        maps.items.filter(({ data }) => data?.["ca.crt"] === bundle).map((one) => one.metadata.namespace),
      );
      const { items } = await client.resource<Namespace>(NAMESPACES).list();
      return items
        .filter(({ metadata }) => metadata.deletionTimestamp === undefined && !current.has(metadata.name))
        .map(({ metadata }) => `ConfigMap ${metadata.name}/kube-root-ca.crt is not updated`);
    }, "check the controllers with `tri status`, and that no webhook rejects the update");
  }

  /** Makes every node fetch the trusted CAs and new certificates, and waits for its confirmation. */
  private refreshNodes(): Promise<void> {
    const request = randomUUID();
    const body = { metadata: { annotations: { [REFRESH_REQUESTED]: request } } };
    return this.until(async (client) => {
      const nodes = client.resource<Node>(NODES);
      const { items } = await nodes.list();
      const waiting: string[] = [];
      for (const { name, role } of await listHosts(client)) {
        const node = items.find(({ metadata }) => metadata.name === name);
        const annotations = node?.metadata.annotations ?? {};
        if ((node === undefined && role === "server") || annotations[REFRESH_COMPLETED] === request) continue;
        if (node !== undefined && annotations[REFRESH_REQUESTED] !== request)
          await nodes.patch(name, { type: "merge", body });
        waiting.push(`node "${name}" has not confirmed: it is off or cut off`);
      }
      return waiting;
    }, "start the node, or remove it with `tri node remove`");
  }

  /** Repeats `attempt` until it returns no problems. Throws them after the timeout. */
  private async until(attempt: (client: ApiClient) => Promise<string[]>, fix: string): Promise<void> {
    let problems: string[] = [];
    const isDone = async (client: ApiClient): Promise<boolean> => (problems = await attempt(client)).length === 0;
    const timing = { intervalMs: POLL_MS, timeoutMs: this.timeoutMs };
    if (await this.withClient((client) => pollUntil(() => isDone(client), timing))) return;
    throw cliError("unavailable", [...problems, this.state].join("\n"), {
      fix: `${fix}, then run this command again;\na machine that returns is still accepted, and continues where it stopped`,
    });
  }

  private async withClient<T>(work: (client: ApiClient) => Promise<T>): Promise<T> {
    const { client } = await this.target.open();
    return work(client).finally(() => client.close());
  }
}

function statusOf(client: ApiClient): Promise<RotationStatus> {
  return requestJson(client, "GET", ROTATION_PATH);
}
