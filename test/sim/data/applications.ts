import { ENDPOINTS, type Endpoints, PODS } from "@trireme/api";
import { COPY_LABEL, SEED, STANDBY_SIGNAL, holderOf, isMember, scopeLabelOf } from "@trireme/contracts";
import { withMember } from "../../../services/apiserver/src/auth/members.ts";
import { pick } from "../control/scenario.ts";
import { attempt } from "./agent/kubelet.ts";
import type { Servers } from "./agent/servers.ts";
import type { Ledger } from "./ledger.ts";
import type { Context } from "./machine/context.ts";
import { Inode, rowsIn } from "./machine/disk.ts";
import type { Container } from "./machine/machine.ts";
import { type Rows, includes } from "./machine/rows.ts";

/** How long the lock outlasts its last renewal. */
const LOCK_MS = 10_000;
/** After its first write, a program writes an idle volume in one of this many loops. That is about once a minute. */
const IDLE_LOOPS = 60;

/** The state that the members of one generation share. */
interface Database {
  readonly members: Container[];
  primary?: Container | undefined;
  /** In virtual time. Renewals send no request, because they would dominate the run time. */
  renewedAt: number;
  committed?: Rows;
}

const folderOf = ({ mounts }: Container): Inode => [...mounts.values()][0]!;
const isFrozen = ({ pod, process }: Container): boolean => process.machine.isFrozen(pod.metadata.uid!);
const isConnected = ({ process }: Container): boolean => process.isAlive && process.machine.isReachable;

function idle(container: Container): Promise<void> {
  const { process } = container;
  return new Promise((resolve) => {
    container.wake = () => process.defer(resolve);
    process.after(process.machine.context.prng.int(50, 2000), resolve);
  });
}

/**
 * The programs in the containers. They write rows into whatever folder they get. Patroni is as careless as it can be:
 * it protects only the commits of its own generation, any member with data may lead first, and a standby overwrites its
 * folder with that of the primary.
 */
export class Applications {
  private readonly context: Context;
  private readonly servers: Servers;
  private readonly ledger: Ledger;
  /** By scope. */
  private readonly databases = new Map<string | undefined, Database>();

  constructor(context: Context, servers: Servers, ledger: Ledger) {
    this.context = context;
    this.servers = servers;
    this.ledger = ledger;
  }

  async run(container: Container): Promise<void> {
    // The pod of a copy only runs the scripts of its client.
    if (container.pod.metadata.labels?.[COPY_LABEL] !== undefined) return;
    const { prng } = this.context;
    const database = isMember(container.pod) ? this.join(container) : undefined;
    const claims = [...container.mounts.keys()];
    const idleClaim = claims.length > 1 || prng.int(0, 4) === 0 ? pick(prng, claims) : undefined;
    for (; ; await idle(container)) {
      if (isFrozen(container)) continue;
      if (database !== undefined) await this.runMember(container, database);
      // A plain PostgreSQL with this file accepts no writes.
      else if (!folderOf(container).entries.has(STANDBY_SIGNAL)) this.write(container, idleClaim);
    }
  }

  private write(container: Container, idleClaim?: string): void {
    const { context, ledger } = this;
    for (const [claim, folder] of container.mounts) {
      if (claim === idleClaim && container.isReady && context.prng.int(1, IDLE_LOOPS) > 1)
        ledger.read(claim, container);
      else container.process.machine.disk.writeRows(folder, ledger.acknowledge(claim, container, folder));
    }
    container.isReady = true;
  }

  private join(member: Container): Database {
    const scope = scopeLabelOf(member.pod);
    const database: Database = this.databases.get(scope) ?? { members: [], renewedAt: -Infinity };
    this.databases.set(scope, database);
    database.members.push(member);
    return database;
  }

  private async runMember(member: Container, database: Database): Promise<void> {
    const { pod, process } = member;
    const hasApi = this.servers.isReachableFrom(process);
    const lock = hasApi ? this.lockOf(member) : undefined;
    const isHolder = holderOf(lock) === pod.metadata.name;
    // Without the API, a primary continues while it reaches a standby.
    if (database.primary === member && (isHolder || !hasApi)) {
      if (isHolder) database.renewedAt = process.monotonic();
      return this.commit(member, database);
    }
    if (database.primary === member) database.primary = undefined;
    const folder = folderOf(member);
    const { primary } = database;
    folder.entries.set(STANDBY_SIGNAL, new Inode("file"));
    member.isReady = primary !== undefined && isConnected(primary) && isConnected(member);
    if (member.isReady) process.machine.disk.writeRows(folder, rowsIn(folderOf(primary!)));
    const isFree = isHolder || holderOf(lock) === undefined || process.monotonic() > database.renewedAt + LOCK_MS;
    const hasData = rowsIn(folder) !== undefined || pod.metadata.annotations?.[SEED] !== undefined;
    if (lock !== undefined && isFree && hasData && includes(rowsIn(folder), database.committed))
      await this.takeLock(member, database, lock);
  }

  /** Returns undefined also if the pod is gone, since its token is then invalid. */
  private lockOf({ pod }: Container): Endpoints | undefined {
    const { namespace, uid } = pod.metadata;
    if (!this.servers.objects(PODS).some(({ metadata }) => metadata.uid === uid)) return undefined;
    return this.servers.objects(ENDPOINTS, namespace).find(({ metadata }) => metadata.name === scopeLabelOf(pod));
  }

  private async takeLock(member: Container, database: Database, lock: Endpoints): Promise<void> {
    const { pod, process } = member;
    const { name, namespace, resourceVersion } = lock.metadata;
    const account = { name: `system:serviceaccount:${namespace}:${pod.spec.serviceAccountName}`, groups: [] };
    const client = this.servers.connect(
      process,
      withMember(account, pod, () => undefined),
    );
    const annotations = { leader: pod.metadata.name, acquireTime: String(process.monotonic()) };
    const body = { metadata: { resourceVersion, annotations } };
    // The voters of an election no longer follow the old primary.
    database.primary = undefined;
    database.renewedAt = process.monotonic();
    if (!(await attempt(client.resource(ENDPOINTS, namespace).patch(name, { type: "merge", body })))) return;
    if (!includes(rowsIn(folderOf(member)), database.committed)) return;
    database.primary = member;
    member.isReady = true;
    folderOf(member).entries.delete(STANDBY_SIGNAL);
    process.machine.note(`${process.name} becomes the primary`);
    this.context.count("primaries elected");
  }

  /** Writes a row to the primary and to one standby. The other standbys lag until their next loop. */
  private commit(primary: Container, database: Database): void {
    const standby = database.members.find(
      (one) => one !== primary && one.isReady && isConnected(one) && !isFrozen(one),
    );
    if (standby === undefined || !isConnected(primary)) return;
    this.write(primary);
    database.committed = rowsIn(folderOf(primary));
    standby.process.machine.disk.writeRows(folderOf(standby), database.committed);
  }
}
