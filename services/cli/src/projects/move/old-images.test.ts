import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { expect, it, vi } from "vitest";
import { inspectAsRunning } from "./old-images.ts";

vi.mock("../volumes/docker.ts", () => ({ docker: async () => '["busybox@sha256:a", "nginx@sha256:b"]' }));

type Arguments = Parameters<typeof inspectAsRunning>;

it.each([
  ["nginx:1", "nginx:1@sha256:b"],
  // The cluster would refuse a push of Docker's version.
  [BUSYBOX_IMAGE, BUSYBOX_IMAGE],
])("a move takes %s as %s", async (image, expected) => {
  const inspect = vi.fn(async () => ({ status: "found" }));
  await inspectAsRunning(...([{ inspect }, { image }, { imageId: "id" }, {}] as unknown as Arguments));
  expect(inspect.mock.calls).toEqual([[{ image: expected }, {}]]);
});
