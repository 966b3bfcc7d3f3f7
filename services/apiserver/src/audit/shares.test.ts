import type { AuditEvent } from "@trireme/contracts";
import { expect, it } from "vitest";
import { shareOf } from "./shares.ts";

it.each([
  ["admin", 201, /^user\.admin\.served$/],
  ["../a.b", 201, /^user\.___a_b~\w+\.served$/],
  ["system:serviceaccount:evil:any", 403, /^namespace\.evil\.refused$/],
  ["system:serviceaccount:trireme-users:user.shop.ann.1", 201, /^user\.\S+_shop_ann_1~\w+\.served$/],
  ["system:kube-scheduler", 201, /^component\.\S+\.in-shop$/],
  ["system:node:n1", 404, /^component\.\S+\.served$/],
  ["system:anonymous", 400, /^anonymous\.all\.refused$/],
])("charges a request of %s in namespace shop with status %i", (username, code, share) => {
  const event = { user: { username, groups: [] }, objectRef: { namespace: "shop" }, responseStatus: { code } };
  expect(shareOf(event as unknown as AuditEvent)).toMatch(share);
});
