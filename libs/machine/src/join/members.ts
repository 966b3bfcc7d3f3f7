import { Metadata, type ServiceError } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import { ClusterClient, type Member as WireMember } from "@trireme/proto/etcdserverpb/rpc";
import { storeChannel } from "./store-channel.ts";
import type { Member } from "./decide-member.ts";

/** The store's 7 s request timeout plus 1 s for network latency. */
const CALL_TIMEOUT_MS = 8_000;

/** Prefix that identifies errors returned by a store member, as in etcd. */
const MEMBER_ERROR_PREFIX = "etcdserver: ";

/** Client for the store's membership API. */
export class Members {
  private readonly clients: readonly ClusterClient[];

  constructor(endpoints: readonly string[], pkiDir: string) {
    const channel = storeChannel(pkiDir);
    this.clients = endpoints.map((endpoint) => new ClusterClient(endpoint, ...channel));
  }

  async list(): Promise<Member[]> {
    const { members } = await this.call<{ members: WireMember[] }>((client, metadata, deadline, done) =>
      client.memberList({ linearizable: true }, metadata, deadline, done),
    );
    return members.map((member) => ({
      id: member.ID,
      name: member.name,
      peerUrl: member.peerURLs[0] ?? "",
      isLearner: member.isLearner,
    }));
  }

  async addLearner(peerUrl: string): Promise<void> {
    await this.call((client, metadata, deadline, done) =>
      client.memberAdd({ peerURLs: [peerUrl], isLearner: true }, metadata, deadline, done),
    );
  }

  async update(id: bigint, peerUrl: string): Promise<void> {
    await this.call((client, metadata, deadline, done) =>
      client.memberUpdate({ ID: id, peerURLs: [peerUrl] }, metadata, deadline, done),
    );
  }

  async promote(id: bigint): Promise<void> {
    await this.call((client, metadata, deadline, done) => client.memberPromote({ ID: id }, metadata, deadline, done));
  }

  async remove(id: bigint): Promise<void> {
    await this.call((client, metadata, deadline, done) => client.memberRemove({ ID: id }, metadata, deadline, done));
  }

  close(): void {
    for (const client of this.clients) client.close();
  }

  /**
   * Tries each member in turn until a call succeeds. If all fail, throws the first error returned by a member, or else
   * the last connection error.
   */
  private async call<T = unknown>(
    call: (client: ClusterClient, metadata: Metadata, options: { deadline: number }, done: Done<T>) => unknown,
  ): Promise<T> {
    let failure = new TriremeError("ServiceUnavailable", "no other server to connect to");
    for (const client of this.clients) {
      try {
        return await new Promise<T>((resolve, reject) => {
          call(client, new Metadata(), { deadline: Date.now() + CALL_TIMEOUT_MS }, (error, response) => {
            if (error === null) resolve(response);
            else reject(error);
          });
        });
      } catch (thrown) {
        const { details, message } = thrown as ServiceError;
        // Keep an error returned by a member: it is more informative than a connection error.
        if (failure.message.startsWith(MEMBER_ERROR_PREFIX)) continue;
        failure = new TriremeError("ServiceUnavailable", details ?? message, { cause: thrown });
      }
    }
    throw failure;
  }
}

type Done<T> = (error: ServiceError | null, response: T) => void;
