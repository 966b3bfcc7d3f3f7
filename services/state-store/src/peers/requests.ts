import { type ErrorCode, TriremeError, errorFrom } from "@trireme/base";
import type { AskRequest, AskResponse, PeerServiceClient } from "@trireme/proto/trireme/raft/v1/raft";
import { Metadata, type ServiceError } from "@grpc/grpc-js";

/** The body of a unary request between members. */
export type PeerRequest = NonNullable<AskRequest["question"]>;
export type PeerResponse = Exclude<NonNullable<AskResponse["answer"]>, { $case: "error" }>;
export type PeerRequestHandler = (request: PeerRequest) => Promise<PeerResponse>;
/** Sends a request to the member with this ID. */
export type SendPeerRequest = (id: bigint, request: PeerRequest, timeoutMs: number) => Promise<PeerResponse>;

/** Sends a request to a peer. Rejects with the peer's error, or with `Timeout` if no response arrives. */
export function sendPeerRequest(
  client: PeerServiceClient,
  request: AskRequest,
  timeoutMs: number,
): Promise<PeerResponse> {
  return new Promise((resolve, reject) => {
    const done = (error: ServiceError | null, response?: AskResponse): void => {
      const answer = response?.answer;
      if (error !== null) reject(new TriremeError("Timeout", error.details, { cause: error }));
      else if (answer?.$case === "error")
        reject(new TriremeError(answer.value.code as ErrorCode, answer.value.message));
      else if (answer === undefined) reject(new TriremeError("InternalError", "unsupported response from peer"));
      else resolve(answer);
    };
    client.ask(request, new Metadata(), { deadline: Date.now() + timeoutMs }, done);
  });
}

/** Encodes an error as a peer response, preserving the code and message that clients match on. */
export function toErrorResponse(thrown: unknown): AskResponse {
  const { code, message } = errorFrom(thrown);
  return { answer: { $case: "error", value: { code, message } } };
}
