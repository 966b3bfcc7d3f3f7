import { images as blog } from "../../../../deploy/examples/blog/images.ts";
import type { ImageRecipe } from "../../../../deploy/images/recipe.ts";

/** The content of release.json, which orders.py describes. */
const release = process.env["RELEASE"] ?? "{}";
const postgres = blog.at(-1)!;
const ENTRYPOINT = "usr/local/bin/docker-entrypoint.sh";

export const images: readonly ImageRecipe[] = [
  {
    ...postgres,
    name: "trireme.local/postgres:15",
    layers: postgres.layers.with(-1, {
      from: "files",
      copy: { [ENTRYPOINT]: "../../../../deploy/examples/blog/postgres/docker-entrypoint.sh" },
      executable: [ENTRYPOINT],
    }),
  },
  {
    name: `trireme.local/orders:${(JSON.parse(release) as { name: string }).name}`,
    layers: [
      ...postgres.layers.slice(0, 2),
      { from: "debian", packages: ["python3-psycopg2"], without: ["dpkg", "debconf"] },
      { from: "files", copy: { "app/orders.py": "orders.py" }, texts: { "app/release.json": release } },
    ],
    config: { entrypoint: ["/usr/bin/python3", "/app/orders.py"] },
  },
];
