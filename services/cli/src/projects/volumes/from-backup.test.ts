import { expect, it } from "vitest";
import { locate } from "./from-backup.ts";

const POD_SPEC = {
  containers: [
    {
      name: "web",
      volumeMounts: [
        { name: "data", mountPath: "/data" },
        { name: "uploads", mountPath: "/data/uploads" },
        { name: "settings", mountPath: "/data/settings.js", subPath: "settings.js" },
      ],
    },
  ],
  volumes: [
    { name: "data", persistentVolumeClaim: { claimName: "data" } },
    { name: "uploads", persistentVolumeClaim: { claimName: "uploads" } },
    { name: "settings", configMap: { name: "settings" } },
  ],
};
const PROJECT = {
  claims: ["data", "uploads"].map((name) => ({ metadata: { name } })),
  objects: [{ kind: "Deployment", metadata: { name: "web" }, spec: { template: { spec: POD_SPEC } } }],
} as never;

it.each([
  ["web", "/data/rows", "data", "./rows"],
  ["web", "/data/uploads/logo.png", "uploads", "./logo.png"],
  ["web", "/data/uploads.txt", "data", "./uploads.txt"],
  ["uploads", "/logo.png", "uploads", "/logo.png"],
])("finds %s:%s in the volume %s", (word, path, name, inner) => {
  expect(locate(PROJECT, word, path)).toEqual({ claim: { metadata: { name } }, inner });
});

it("refuses a configuration file, of which the volume has only an empty mount point", () => {
  expect(() => locate(PROJECT, "web", "/data/settings.js")).toThrow("/data/settings.js of web is not a volume");
});

it("refuses a path of the image", () => {
  expect(() => locate(PROJECT, "web", "/etc/hosts")).toThrow("web has no volume at /etc/hosts");
});
