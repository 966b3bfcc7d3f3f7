import { MOVE_STATE } from "@trireme/contracts";
import type { Context } from "../facts.ts";
import type { Lapse, Row } from "./row.ts";

const ID = "move";
/** A move renews its Lease every 2 s, and deletes it at its end. No clocks are compared. */
const ABANDONED_MS = 60_000;

/** Returns a row while a command moves a project from Docker. Only that command would return to Docker on a failure. */
export function moveRows({ claims, moveLease, namespace, raised, timers }: Context): Row[] {
  const states = claims.flatMap(({ metadata }) => metadata.annotations?.[MOVE_STATE] ?? []);
  if (moveLease === undefined || states.length === 0) return [];
  const row = { id: ID, subject: "move from Docker" };
  const renewal = `${ID}/${moveLease.metadata.resourceVersion}`;
  if (!raised.has(ID) && !timers.hasLasted(renewal, ABANDONED_MS)) return [row];
  const failure: Lapse = {
    type: "MoveInterrupted",
    severity: "Critical",
    summary: `the move of ${namespace} from Docker was interrupted`,
    reason: "the site may be stopped both under Docker and on the cluster",
    // `--no-import` would empty a volume that is still marked as copying.
    fix: states.every((state) => state === "unconfirmed")
      ? "unless the Docker containers have run since, the cluster has all data: run `tri up --no-import`"
      : "Docker has the data: run `docker compose start`, and then `tri up` to move again",
    delayMs: 0,
  };
  return [{ ...row, failure }];
}
