import { images as blog } from "../../../deploy/examples/blog/images.ts";
import type { ImageRecipe } from "../../../deploy/images/recipe.ts";

const release = process.env["RELEASE"] ?? "";
const frontend = blog[0]!;

/** The blog's frontend with a top layer that no node has unpacked before. */
export const images: readonly ImageRecipe[] = [
  {
    ...frontend,
    name: `trireme.local/blog-frontend:${release}`,
    layers: frontend.layers.with(-1, {
      from: "files",
      copy: { "srv/blog": "../../../deploy/examples/blog/frontend" },
      texts: { "srv/blog/release.txt": release },
    }),
  },
];
