/** A Project records the requests of Deploy, in the transactions that replace its spec. */
import { type Project, REQUESTS } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type Outcome, abridged, releaseOutcome, supersededBy } from "@trireme/release";
import type { Strategy } from "./strategy.ts";

/** deploy.proto states this number. */
const RECORDED_REQUESTS = 20;

/** The hashes of a request's ID and of its source, as 32 hexadecimal digits each. */
export interface RequestHashes {
  readonly key: string;
  readonly digest: string;
}

export interface ProjectRequest extends RequestHashes {
  readonly generation: number;
  /** Set with the next spec. */
  readonly outcome?: Outcome;
}

/** Returns the `spec.requestID` of one attempt to submit a request. Only the first attempt can succeed. */
export const specRequestId = ({ key, digest }: RequestHashes, attempt: string): string =>
  `tri-deploy-${key}-${digest}-${attempt}`;

const SPEC_REQUEST_ID = /^tri-deploy-([\da-f]{32})-([\da-f]{32})-/;

/** Returns the recorded requests, oldest first. */
export function requestsOf(project: Project | undefined): ProjectRequest[] {
  return JSON.parse(project?.metadata.annotations?.[REQUESTS] ?? "[]") as ProjectRequest[];
}

export const projects: Strategy<Project> = {
  hasGeneration: true,
  statusResets: "metadata",
  beforeWrite(next, current) {
    const isNewSpec = next.metadata.generation !== current?.metadata.generation;
    return withRequests(next, isNewSpec ? recorded(next, current) : current?.metadata.annotations?.[REQUESTS]);
  },
};

/** Replaces the records that a client has sent. */
function withRequests(next: Project, value: string | undefined): Project {
  const { [REQUESTS]: sent, ...others } = next.metadata.annotations ?? {};
  if (sent === value) return next;
  return { ...next, metadata: { ...next.metadata, annotations: { ...others, ...(value && { [REQUESTS]: value }) } } };
}

/** Returns the annotation for a new spec. Throws AlreadyExists if the spec repeats a request. */
function recorded(next: Project, current: Project | undefined): string | undefined {
  const requests = requestsOf(current).map((one) =>
    one.generation === current!.metadata.generation
      ? { ...one, outcome: abridged(releaseOutcome(current!) ?? supersededBy(next)) }
      : one,
  );
  const [, key, digest] = SPEC_REQUEST_ID.exec(next.spec.requestID ?? "") ?? [];
  // A patch of another field keeps the ID.
  if (key !== undefined && next.spec.requestID !== current?.spec.requestID) {
    if (requests.some((one) => one.key === key))
      throw new TriremeError("AlreadyExists", "spec.requestID: this request has been executed", {
        fix: "change the ID",
      });
    requests.push({ key, digest: digest!, generation: next.metadata.generation! });
  }
  return requests.length === 0 ? undefined : JSON.stringify(requests.slice(-RECORDED_REQUESTS));
}
