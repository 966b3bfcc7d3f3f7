import type { KubeObject } from "@trireme/api";
import { expect, it } from "vitest";
import { painter } from "../../shared/colour.ts";
import { formatDifference, shownUser } from "./format.ts";

const secret = (key: string) => ({ kind: "Secret", metadata: { name: "s" }, data: { key } }) as KubeObject;

it("masks the values of a Secret unless they are requested, and prints no escape sequences", () => {
  const paint = painter({});
  const masked = formatDifference("\u001b[2J", secret("b2xk"), secret("bmV3"), { paint });
  expect(masked).toContain("*** (after)");
  for (const hidden of ["b2xk", "bmV3", "\u001b"]) expect(masked).not.toContain(hidden);
  expect(formatDifference("", secret("b2xk"), undefined, { paint, showSecrets: true })).toContain("-   key: b2xk");
});

it("shortens only the users of projects", () => {
  expect(shownUser("system:serviceaccount:trireme-users:user.shop.ann.091f454e")).toBe("ann@shop");
  expect(shownUser("system:serviceaccount:shop:user.shop.ann.091f454e")).toMatch(/^system:/);
});
