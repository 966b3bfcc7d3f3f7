import { hasCode, parseJson } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { CREDENTIALS_PATH, type CredentialList, type ListedCredential } from "@trireme/contracts";
import type { ControllerContext } from "../../shared/context.ts";

/** The time between two requests. The alert of a replaced certificate ends that much later. */
const REUSE_MS = 60_000;

/** Reads the certificates of people for the report of the cluster. They are no API objects, and have no watch. */
export class CertificateSampler {
  private readonly context: Pick<ControllerContext, "client" | "clock" | "log">;
  private last: readonly ListedCredential[] = [];
  private readAt = -Infinity;

  constructor(context: CertificateSampler["context"]) {
    this.context = context;
  }

  /** Never rejects: after a failure, it returns the previous list. */
  async sample(): Promise<readonly ListedCredential[]> {
    const { client, clock, log } = this.context;
    if (clock.monotonic() - this.readAt < REUSE_MS) return this.last;
    this.readAt = clock.monotonic();
    try {
      const { status, body } = await client.raw("GET", `${CREDENTIALS_PATH}?expired`);
      if (status !== 200) throw errorFromResponse(status, body);
      this.last = (parseJson(body.toString()) as CredentialList).items.filter(({ kind }) => kind === "certificate");
    } catch (err) {
      // The API of a simulation has no certificates.
      if (!hasCode(err, "NotFound")) log.warn("failed to list the certificates of users", { err });
    }
    return this.last;
  }
}
