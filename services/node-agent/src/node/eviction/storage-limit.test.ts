import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { exceededStorage, hasStorageLimit } from "./storage-limit.ts";

const MI = 1024 ** 2;
const podWith = (...limits: (string | undefined)[]): Pod => ({
  metadata: { name: "p" },
  spec: {
    containers: limits.map((limit, i) => ({
      name: `c${i}`,
      image: "i",
      resources: limit === undefined ? {} : { limits: { "ephemeral-storage": limit } },
    })),
  },
});

describe("the limit of ephemeral storage", () => {
  it.each<[string, Pod, number[], number, string | undefined]>([
    ["none", podWith(undefined), [900], 900, undefined],
    ["kept", podWith("10Mi"), [10], 10, undefined],
    [
      "exceeded by a container",
      podWith("10Mi", "20Mi"),
      [11, 0],
      11,
      'Container c0 exceeded its local ephemeral storage limit "10Mi". ',
    ],
    [
      "exceeded by volumes and logs",
      podWith("10Mi", "22Mi"),
      [1, 1],
      33,
      "Pod ephemeral local storage usage exceeds the total limit of containers 32Mi. ",
    ],
    ["missing for one container", podWith("10Mi", undefined), [1, 1], 33, undefined],
  ])("is %s", (_, pod, containers, used, message) => {
    const uses = new Map(containers.map((size, i) => [`c${i}`, size * MI]));
    expect(exceededStorage({ pod, used: used * MI, containers: uses })).toBe(message);
  });

  it("is measured only for pods that have one", () => {
    expect([podWith("1Mi"), podWith(undefined)].map(hasStorageLimit)).toEqual([true, false]);
  });
});
