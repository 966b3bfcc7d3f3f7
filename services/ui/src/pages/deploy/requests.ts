import { type KubeObject, parseWarnings } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { COMPOSE_MANAGER } from "@trireme/extensions";
import { request } from "../../api/http.ts";
import { pathOfObject } from "../../model/deploy-plan.ts";

/** Receives a description of the present step. */
export type Report = (step: string) => void;

export const readLive = (object: KubeObject): Promise<KubeObject | undefined> =>
  ignoring("NotFound", request<KubeObject>(pathOfObject(object)));

/** Applies an object as the field manager of `tri apply`, so that either removes the fields that the other has set. */
export async function applyObject(object: KubeObject, dryRun?: "All") {
  let warnings: string[] = [];
  const desired = await request<KubeObject>(pathOfObject(object), {
    method: "PATCH",
    body: object,
    contentType: "application/apply-patch+yaml",
    query: { fieldManager: COMPOSE_MANAGER, force: true, fieldValidation: "Strict", dryRun },
    onWarnings: (headers) => (warnings = parseWarnings(headers)),
  });
  return { desired, warnings };
}
