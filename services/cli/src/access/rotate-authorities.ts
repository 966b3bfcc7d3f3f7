import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import {
  CONFIGMAPS,
  type ConfigMap,
  HOST_LABEL,
  NAMESPACES,
  NODES,
  type Namespace,
  type Node,
  REFRESH_COMPLETED,
  REFRESH_REQUESTED,
} from "@trireme/api";
import { errorFrom, hasCode, pollUntil, sleep } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import { PORTS } from "@trireme/machine";
import {
  ROTATION_PATH,
  ROTATION_PHASES,
  type Rotation,
  type RotationPhase,
  bundleOf,
  createRotation,
  hostRecordName,
} from "@trireme/pki";
import { cliError } from "../errors/problem.ts";
import type { Progress } from "../progress.ts";
import { type Access, createAccess } from "./access.ts";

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

interface Host {
  readonly name: string;
  readonly role: string | undefined;
  readonly address: string | undefined;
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

  /** Returns the latest phase of an unfinished rotation. Otherwise checks that all machines can rotate. */
  check(): Promise<Rotation | undefined> {
    return this.progress.step("check machines", async () => {
      const found = await this.callServers("GET");
      const [latest] = ROTATION_PHASES.toReversed().flatMap((phase) => found.filter((one) => one.phase === phase));
      if (latest === undefined) await this.refreshNodes();
      return latest;
    });
  }

  /** Repeats the phase of `unfinished`, or starts a rotation, and continues up to the phase `last`. */
  async run(unfinished: Rotation | undefined, last: RotationPhase): Promise<void> {
    const first = unfinished ?? (await createRotation(this.target.pkiDir));
    for (const phase of ROTATION_PHASES.slice(
      ROTATION_PHASES.indexOf(first.phase),
      ROTATION_PHASES.indexOf(last) + 1,
    )) {
      this.state = `the rotation is paused at "${STEPS[phase]}", and the cluster keeps working`;
      await this.progress.step(STEPS[phase], () => this.enter({ ...first, phase }));
    }
  }

  private async enter(rotation: Rotation): Promise<void> {
    await this.callServers("POST", rotation);
    if (rotation.phase === "done") return;
    await this.target.follow(rotation);
    await this.awaitPublished(bundleOf(rotation, "ca"));
    await this.refreshNodes();
    await sleep(RELOAD_MS);
  }

  /** Calls the servers in the order of their names, so that the first one decides between concurrent rotations. */
  private async callServers(method: "GET" | "POST", body?: Rotation): Promise<Rotation[]> {
    const found = new Map<string, Rotation | undefined>();
    await this.until(async (client) => {
      for (const host of await listHosts(client)) {
        if (host.role !== "server" || found.has(host.name)) continue;
        try {
          found.set(host.name, await this.callServer(host, method, body));
        } catch (thrown) {
          if (hasCode(thrown, "Conflict")) throw thrown;
          return [`server "${host.name}" has not confirmed: ${errorFrom(thrown).message}`];
        }
      }
      return [];
    }, "start the server, or remove it with `tri server remove`");
    return [...found.values()].flatMap((rotation) => rotation ?? []);
  }

  private async callServer({ address }: Host, method: string, body?: Rotation): Promise<Rotation | undefined> {
    const read = (file: string): string => readFileSync(`${this.target.pkiDir}/${file}`, "utf8");
    const tls = { ca: read("ca.crt"), cert: read("apiserver-client.crt"), key: read("apiserver-client.key") };
    const { client } = createAccess([`${address}:${PORTS.https}`], tls);
    try {
      const response = await client.raw(method, ROTATION_PATH, { body });
      if (response.status !== 200) throw errorFromResponse(response.status, response.body);
      return (JSON.parse(response.body.toString()) as { rotation?: Rotation }).rotation;
    } finally {
      client.close();
    }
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
    const { client } = await this.target.open();
    let problems: string[] = [];
    const isDone = async (): Promise<boolean> => (problems = await attempt(client)).length === 0;
    if (await pollUntil(isDone, { intervalMs: POLL_MS, timeoutMs: this.timeoutMs }).finally(() => client.close()))
      return;
    throw cliError("unavailable", [...problems, this.state].join("\n"), {
      fix: `${fix}, then run this command again;\na machine that returns is still accepted, and continues where it stopped`,
    });
  }
}

/** Returns the machines that have joined, ordered by name. */
async function listHosts(client: ApiClient): Promise<Host[]> {
  const { items } = await client.resource<ConfigMap>(CONFIGMAPS, "kube-system").list({ labelSelector: HOST_LABEL });
  return items.map(({ metadata, data }) => ({
    name: metadata.name.slice(hostRecordName("").length),
    role: data?.["role"],
    address: data?.["address"],
  }));
}
