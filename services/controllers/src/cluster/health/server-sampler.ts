import { errorFrom, parseJson } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { CLUSTER_PATH, type ClusterStatus } from "@trireme/contracts";
import type { ServerSample } from "@trireme/health";
import type { ControllerContext } from "../../shared/context.ts";

/** The least time between two samples, and so the time that a member has to apply an entry. */
const REUSE_MS = 4_000;

/** Reads the status of the servers for the report of the cluster. */
export class ServerSampler {
  private readonly context: Pick<ControllerContext, "client" | "clock">;
  private last: ServerSample = {};
  private readAt = -Infinity;

  constructor(context: ServerSampler["context"]) {
    this.context = context;
  }

  /** Never rejects: a failure is the `problem` of the sample. */
  async sample(): Promise<ServerSample> {
    const { client, clock } = this.context;
    if (clock.monotonic() - this.readAt < REUSE_MS) return this.last;
    const committedBefore = Math.max(0, ...(this.last.status?.servers.map(({ raft }) => raft?.commitIndex ?? 0) ?? []));
    try {
      const { status, body } = await client.raw("GET", CLUSTER_PATH);
      if (status !== 200) throw errorFromResponse(status, body);
      this.last = { status: parseJson(body.toString()) as ClusterStatus, committedBefore };
    } catch (thrown) {
      const { code } = errorFrom(thrown);
      // The API of a simulation has no servers.
      this.last = code === "NotFound" ? {} : { problem: code };
    }
    this.readAt = clock.monotonic();
    return this.last;
  }
}
