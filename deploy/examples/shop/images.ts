import type { DebianLayer, FilesLayer, ImageRecipe } from "../../images/recipe.ts";

const busybox: DebianLayer = { from: "debian", packages: ["busybox-static"] };

const layout: FilesLayer = {
  from: "files",
  folders: { tmp: 0o1777, "usr/bin": 0o755 },
  links: { bin: "usr/bin" },
};

/** Returns the recipe for an image that serves `sites/<name>` with busybox httpd. */
const site = (name: string): ImageRecipe => ({
  name: `trireme.local/shop-${name}:1`,
  layers: [layout, busybox, { from: "files", copy: { site: `sites/${name}`, "site/style.css": "sites/style.css" } }],
  config: {
    entrypoint: ["/usr/bin/busybox", "httpd", "-f", "-p", "8080", "-h", "/site"],
    exposedPorts: ["8080/tcp"],
    user: "10001:10001",
  },
});

export const images: readonly ImageRecipe[] = [site("store"), site("staff")];
