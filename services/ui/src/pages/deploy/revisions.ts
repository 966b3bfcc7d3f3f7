/** Reads and extends the history that `tri rollback` uses. */
import { type Secret, formatTime, fromBase64 } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import {
  MAX_INFLATED_BYTES,
  MAX_REVISION_BYTES,
  OUTCOME_LABEL,
  REVISION_LABEL,
  type Revision,
  decodeRevision,
  expiredRevisions,
  nextRevision,
  revisionName,
  revisionSecret,
  revisionSecrets,
} from "@trireme/compose";
import { patch, request } from "../../api/http.ts";
import { type Deployed, type Plan, provenRevision } from "../../model/deploy-plan.ts";
import { SECRETS, pathOf } from "../../model/kinds.ts";

/** Skips malformed and forged revisions. */
export async function readRevisions(project: string): Promise<Pick<Deployed, "stored" | "history">> {
  const { items } = await request<{ items: Secret[] }>(pathOf(SECRETS, project), {
    query: { labelSelector: REVISION_LABEL },
  });
  const stored = revisionSecrets(items);
  const history: Revision[] = [];
  for (const [number, secret] of stored) {
    const json = await inflate(secret.data?.["revision"] ?? "").catch(() => "");
    const decoded = decodeRevision(project, number, secret, () => json);
    if (typeof decoded !== "string") history.push(decoded);
  }
  return { stored, history };
}

async function inflate(base64: string): Promise<string> {
  let bytes = 0;
  const limit = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, output) {
      bytes += chunk.length;
      if (bytes > MAX_INFLATED_BYTES) throw new RangeError("the revision is too large");
      output.enqueue(chunk);
    },
  });
  const content = new Blob([new Uint8Array(fromBase64(base64))]).stream();
  return new Response(content.pipeThrough(new DecompressionStream("gzip")).pipeThrough(limit)).text();
}

/** Stores the revision of a plan, unless it equals the latest. Of two concurrent deployments, one fails here. */
export async function recordRevision({ application, deployed }: Plan): Promise<void> {
  const pathTo = (revision: Revision): string => pathOf(SECRETS, application.name, revisionName(revision));
  const proven = provenRevision(deployed);
  if (proven) await patch(pathTo(proven), { metadata: { labels: { [OUTCOME_LABEL]: "good" } } });
  const history = deployed.history.map((one): Revision => (one === proven ? { ...one, outcome: "good" } : one));
  const next = nextRevision(deployed.stored, history, {
    time: formatTime(Date.now()),
    cause: "web interface",
    application,
  });
  if (next === undefined) return;
  const gzipped = new Blob([JSON.stringify(next)]).stream().pipeThrough(new CompressionStream("gzip"));
  const content = new Uint8Array(await new Response(gzipped).arrayBuffer());
  if (content.length > MAX_REVISION_BYTES) {
    throw new TriremeError("BadRequest", `${application.name} is too large for its history. Run \`tri apply\`.`);
  }
  await request(pathOf(SECRETS, application.name), { method: "POST", body: revisionSecret(next, content) });
  for (const revision of expiredRevisions([...history, next])) {
    await ignoring("NotFound", request(pathTo(revision), { method: "DELETE" }));
  }
}
