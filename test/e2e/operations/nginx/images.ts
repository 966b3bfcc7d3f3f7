/** A stand-in for the official image of nginx, from Debian's package. */
import { images as blog } from "../../../../deploy/examples/blog/images.ts";
import type { ImageRecipe } from "../../../../deploy/images/recipe.ts";

const CONFIG = "user app;\nevents {}\nhttp { access_log off; server { listen 80; return 200; } }\n";
const frontend = blog[0]!;

export const images: readonly ImageRecipe[] = [
  {
    name: "docker.io/library/nginx:1",
    layers: frontend.layers.with(-1, {
      from: "files",
      folders: { run: 0o755, "var/lib/nginx": 0o755 },
      texts: { "etc/nginx/nginx.conf": CONFIG },
    }),
    config: { ...frontend.config, exposedPorts: ["80/tcp"], user: "0:0" },
  },
];
