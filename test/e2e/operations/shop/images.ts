/** The application that the guides name, from packages. shop.sh says how its versions differ. */
import { images as blog } from "../../../../deploy/examples/blog/images.ts";
import type { ImageRecipe, LayerRecipe } from "../../../../deploy/images/recipe.ts";

const PROGRAM = "app/cgi-bin/index.cgi";
const debian = blog.at(-1)!.layers.slice(0, -1);
const program: LayerRecipe = { from: "files", copy: { [PROGRAM]: "shop.sh" }, executable: [PROGRAM] };

export const images: readonly ImageRecipe[] = [1, 2, 3, 4, 10, 11, 12].map((version) => ({
  name: `registry.example.com/shop:${version}`,
  layers: [...debian, program],
  config: {
    entrypoint: [`/${PROGRAM}`],
    cmd: ["start"],
    env: ["PATH=/usr/lib/postgresql/15/bin:/usr/bin", `VERSION=${version}`],
  },
}));
