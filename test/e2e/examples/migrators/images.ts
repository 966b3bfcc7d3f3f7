import { relative } from "node:path";
import { images as blog } from "../../../../deploy/examples/blog/images.ts";
import type { ImageRecipe } from "../../../../deploy/images/recipe.ts";

const withNode = blog.find(({ name }) => name.includes("backend"))!.layers.slice(0, -1);
/** The test installs knex there. */
const modules = relative(import.meta.dirname, process.env["KNEX_MODULES"]!);

export const images: readonly ImageRecipe[] = [
  {
    name: "trireme.local/knex:1",
    layers: [...withNode, { from: "files", copy: { "app/node_modules": modules } }],
    config: { entrypoint: [], env: ["PATH=/usr/local/bin:/usr/bin"] },
  },
  {
    name: "trireme.local/alembic:1",
    layers: [
      ...withNode.slice(0, 2),
      { from: "debian", packages: ["python3-alembic", "python3-psycopg2"], without: ["dpkg", "debconf"] },
    ],
    config: { entrypoint: [], env: ["PATH=/usr/bin"] },
  },
];
