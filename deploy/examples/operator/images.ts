import type { DebianLayer, FilesLayer, ImageRecipe } from "../../images/recipe.ts";

const USER = "10001:10001";

const layout: FilesLayer = {
  from: "files",
  folders: { tmp: 0o1777, "usr/bin": 0o755, "usr/lib": 0o755, "usr/lib64": 0o755 },
  links: { bin: "usr/bin", lib: "usr/lib", lib64: "usr/lib64", "usr/bin/sh": "busybox", "usr/bin/httpd": "busybox" },
  texts: { "etc/passwd": "web:x:10001:10001:web:/tmp:/bin/sh\n", "etc/group": "web:x:10001:\n" },
};

const busybox: DebianLayer = { from: "debian", packages: ["busybox-static"] };

const nodeLibraries: DebianLayer = {
  from: "debian",
  packages: ["libatomic1", "libstdc++6"],
  drop: ["usr/lib/*/gconv/*"],
};

export const images: readonly ImageRecipe[] = [
  {
    name: "trireme.local/website-operator:1",
    layers: [layout, nodeLibraries, { from: "node" }, { from: "bundle", entry: "app/main.ts", to: "app/main.cjs" }],
    config: { entrypoint: ["/usr/local/bin/node", "--enable-source-maps", "/app/main.cjs"], user: USER },
  },
  {
    name: "trireme.local/website:1",
    layers: [layout, busybox],
    config: { entrypoint: ["/bin/httpd", "-f", "-p", "8080", "-h", "/srv"], exposedPorts: ["8080/tcp"], user: USER },
  },
];
