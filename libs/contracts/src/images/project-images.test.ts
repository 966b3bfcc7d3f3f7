import { expect, it } from "vitest";
import { isImageName } from "./image-name.ts";
import {
  isPinnedImageName,
  pinnedImageName,
  projectImageName,
  projectOfImage,
  shownImageName,
} from "./project-images.ts";

const DIGEST = `sha256:${"3fa4c2d81b09".padEnd(64, "0")}`;

it.each([
  ["web", "shop.trireme.local/web:latest"],
  ["docker.io/library/web:1", "shop.trireme.local/web:1"],
  ["team/web:1", "shop.trireme.local/team/web:1"],
  ["Registry.example:5000/web:1", "shop.trireme.local/registry.example_5000/web:1"],
  ["shop.trireme.local/web:1", "shop.trireme.local/web:1"],
  ["other.trireme.local/web:1", "shop.trireme.local/other.trireme.local/web:1"],
])("stores %s of a namespace as %s", (image, name) => {
  expect(projectImageName("shop", image)).toBe(name);
  expect(isImageName(name)).toBe(true);
  expect(projectOfImage(name)).toBe("shop");
  expect(isPinnedImageName(name)).toBe(false);
});

it.each(["nginx", "trireme.local/shop/web:1", "example.com/shop.trireme.local/web"])("%s has no project", (image) => {
  expect(projectOfImage(image)).toBeUndefined();
});

it("pins a version under a name that contains its digest", () => {
  const pin = pinnedImageName("shop", "example.com:5000/team/web:1", DIGEST);
  expect(pin).toBe("shop.trireme.local/web:1-sha256.3fa4c2d81b09");
  expect(isPinnedImageName(pin)).toBe(true);
  expect(pinnedImageName("shop", pin, DIGEST)).toBe(pin);
  expect(shownImageName(pin)).toBe("web:1@sha256:3fa4c2d81b09");
  expect(isImageName(pinnedImageName("shop", `web:${"t".repeat(128)}`, DIGEST))).toBe(true);
});
