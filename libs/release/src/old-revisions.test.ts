import type { ProjectVersion } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/extensions";
import { expect, it } from "vitest";
import { withCurrentVolumes } from "./old-revisions.ts";

it("keeps the class of a volume that has moved since the revision", () => {
  const metadata = { name: "data", annotations: { [VOLUME_ANNOTATIONS.source]: "volume:data" } };
  const on = (storageClassName: string) =>
    ({
      objects: [{ kind: "PersistentVolumeClaim", metadata, spec: { storageClassName } }],
    }) as unknown as ProjectVersion;
  expect(withCurrentVolumes(on("local-path"), on("disk"))).toEqual(on("disk"));
});
