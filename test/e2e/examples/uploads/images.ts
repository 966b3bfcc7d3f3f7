/** The images that docs/guides/uploads.md names, from the real programs. build.ts provides those. */
import { images as blog } from "../../../../deploy/examples/blog/images.ts";
import type { ImageRecipe, LayerRecipe } from "../../../../deploy/images/recipe.ts";

const TOOLS = "../../../../.tools";
const debian = blog[0]!.layers.slice(0, 2);

const program = (path: string, source: string): LayerRecipe => ({
  from: "files",
  copy: { [path]: `${TOOLS}/${source}` },
  executable: [path],
});

export const images: readonly ImageRecipe[] = [
  {
    name: "docker.io/dxflrs/garage:v2.2.0",
    layers: [...debian, program("garage", "garage-2.2.0/bin/garage")],
    config: { entrypoint: ["/garage", "server"] },
  },
  {
    name: "docker.io/rclone/rclone:1.75",
    layers: [...debian, program("usr/bin/rclone", `runtime-${process.arch.replace("x64", "amd64")}/rclone`)],
    config: { entrypoint: ["/usr/bin/rclone"] },
  },
];
