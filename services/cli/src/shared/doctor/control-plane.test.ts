import { CLUSTER_NAMESPACE, NO_CONTROLLERS, outageVerdict, unknownVerdict, verdictOf } from "@trireme/health";
import { expect, it } from "vitest";
import { checkControlPlane } from "./control-plane.ts";

it("passes only if the verdict has no problem of a server or the store", () => {
  const alert = { id: "server/s3", type: "ServerDegraded", severity: "Warning", since: "", summary: "" } as const;
  const degraded = verdictOf([{ metadata: { name: CLUSTER_NAMESPACE }, alerts: [alert] }]);
  const verdicts = [verdictOf([]), unknownVerdict("no response"), degraded, outageVerdict(NO_CONTROLLERS)];
  const levels = verdicts.flatMap((verdict) => checkControlPlane(verdict)).map(({ level }) => level);
  expect(levels).toEqual(["ok", "warn", "warn", "fail"]);
});
