import type { Container } from "@trireme/cri";
import type { Tenancy } from "@trireme/contracts";
import { expect, it } from "vitest";
import { POD_NAMESPACE } from "../model/labels.ts";
import { RecordShares } from "./record-shares.ts";

it("removes the container with which a tenant and its clones exceed their share, and no other", async () => {
  const ids = new Set<string>();
  const labelsOf = (id: string): Container["labels"] => ({ [POD_NAMESPACE]: id.split("/")[0]! });
  const shares = new RecordShares(
    {
      listContainers: async () => [...ids].map((id) => ({ id, labels: labelsOf(id) }) as Container),
      recordBytes: async () => 7 * 2 ** 20,
      removeContainer: async (id) => void ids.delete(id),
    },
    { of: (name) => (name === "admin" ? undefined : ({ project: name.split("-")[0] } as Tenancy)) },
  );
  const create = (id: string) => {
    ids.add(id);
    return shares.admit(id.split("/")[0]!, id);
  };
  const fitting = ["admin/1", "admin/2", "admin/3", "shop/1", "shop-copy/1", "blog/1"];
  for (const id of fitting) await create(id);
  await expect(create("shop/2")).rejects.toThrow("exceed 16 MiB");
  expect([...ids]).toEqual(fitting);
  ids.delete("shop/1");
  await create("shop/2");
});
