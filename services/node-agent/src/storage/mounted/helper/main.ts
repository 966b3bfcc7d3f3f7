/** Accesses a mounted volume for the agent, whose threads an unreachable server would block. */
import { bindSubPath } from "../../volumes/bind.ts";
import { giveToGroup } from "../../volumes/ownership.ts";

export type HelperRequest = { readonly path: string } & (
  | { readonly type: "group"; readonly gid: number; readonly onRootMismatch: boolean }
  | { readonly type: "subPath"; readonly subPath: string; readonly target: string; readonly readOnly: boolean }
);

const request = JSON.parse(process.argv[2]!) as HelperRequest;
try {
  if (request.type === "group") await giveToGroup(request.path, request.gid, request);
  else await bindSubPath(request, request.subPath, request.target);
} catch (error) {
  process.stderr.write((error as Error).message);
  process.exitCode = 1;
}
