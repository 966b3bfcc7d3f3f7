import type { Pod } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { ApiTokenSource, hasTokens, isDue, tokenRequestOf } from "./tokens.ts";

const pod = {
  metadata: { name: "p", namespace: "team", uid: "u1" },
  spec: {
    serviceAccountName: "robot",
    containers: [],
    volumes: [{ name: "v", projected: { sources: [{ serviceAccountToken: { path: "token" } }] } }],
  },
} as unknown as Pod;
const HOUR = 3600_000;

describe("a pod's token", () => {
  it("is bound to the pod, with the requested audience and expiration", () => {
    const bound = { apiVersion: "v1", kind: "Pod", name: "p", uid: "u1" };
    expect(tokenRequestOf(pod, { path: "t" }).spec).toEqual({ boundObjectRef: bound });
    expect(tokenRequestOf(pod, { path: "t", audience: "vault", expirationSeconds: 600 }).spec).toEqual({
      audiences: ["vault"],
      expirationSeconds: 600,
      boundObjectRef: bound,
    });
  });

  it("is due after 80 % of its lifetime, or a day", () => {
    const hour = { token: "", issuedMs: 0, expiresMs: HOUR };
    expect([0.79, 0.8].map((share) => isDue(hour, share * HOUR))).toEqual([false, true]);
    const year = { token: "", issuedMs: 0, expiresMs: 8760 * HOUR };
    expect([23, 24].map((hours) => isDue(year, hours * HOUR))).toEqual([false, true]);
  });

  it("is cached until it is due, or until it expires while the API is unavailable", async () => {
    const clock = new ManualClock(0);
    const requests: string[] = [];
    let isUnavailable = false;
    const client = {
      resource: (_: unknown, namespace: string) => ({
        subresource: async (_method: string, name: string, subresource: string) => {
          requests.push(`${namespace}/${name}/${subresource}`);
          if (isUnavailable) throw new TriremeError("ServiceUnavailable", "unavailable");
          const expirationTimestamp = new Date(clock.now() + HOUR).toISOString();
          return { status: { token: `t${requests.length}`, expirationTimestamp } };
        },
      }),
    } as unknown as ApiClient;
    const source = new ApiTokenSource(client, clock, silentLogger);
    const get = (): Promise<string> => source.get(pod, { path: "token" });
    expect([await get(), await get()]).toEqual(["t1", "t1"]);
    expect(requests).toEqual(["team/robot/token"]);
    clock.advance(0.85 * HOUR);
    isUnavailable = true;
    expect(await get()).toBe("t1");
    isUnavailable = false;
    expect(await get()).toBe("t3");
    isUnavailable = true;
    clock.advance(HOUR);
    await expect(get()).rejects.toThrow("unavailable");
  });

  it("is requested again if a server whose clock is ahead has issued it", async () => {
    const issuedAt = [24 * HOUR, 0];
    const subresource = async () => {
      const at = issuedAt.shift()!;
      return { status: { token: `at ${at}`, expirationTimestamp: new Date(at + HOUR).toISOString() } };
    };
    const client = { resource: () => ({ subresource }) } as unknown as ApiClient;
    const source = new ApiTokenSource(client, new ManualClock(0), silentLogger);
    const get = (): Promise<string> => source.get(pod, { path: "token", expirationSeconds: 3600 });
    expect([await get(), await get(), await get()]).toEqual([`at ${24 * HOUR}`, "at 0", "at 0"]);
  });

  it("is detected in projected volumes", () => {
    expect(hasTokens(pod)).toBe(true);
    expect(hasTokens({ ...pod, spec: { ...pod.spec, volumes: [{ name: "v", emptyDir: {} }] } })).toBe(false);
  });
});
