// The kinds and sizes of the matrix.
import { randomBytes } from "node:crypto";

export interface Kind {
  readonly name: string;
  readonly apiVersion: string;
  readonly resource: string;
  readonly hasProtobuf: boolean;
  /** Returns the fields of an object that has about this many bytes as stored, with its managedFields. */
  readonly content: (bytes: number) => object;
}

/** `listed` objects are created for the reads. */
export const SIZES = [
  { name: "1 kB", bytes: 1000, listed: 1200, clients: 16 },
  { name: "30 kB", bytes: 30_000, listed: 120, clients: 8 },
  { name: "1 MB", bytes: 1_000_000, listed: 10, clients: 4 },
] as const;

/** The stored bytes of an entry of {@link entries}. */
const ENTRY_BYTES = 170;

function entries(bytes: number): object[] {
  const length = Math.ceil(bytes / ENTRY_BYTES);
  return Array.from({ length }, (_, i) => ({
    name: `V${i}`,
    value: `/srv/${randomBytes(4).toString("hex")}`.repeat(6),
  }));
}

export const KINDS: readonly Kind[] = [
  {
    name: "Secret",
    apiVersion: "v1",
    resource: "secrets",
    hasProtobuf: true,
    // A release of helm is compressed.
    content: (bytes) => ({ data: { release: randomBytes(bytes).toString("base64") } }),
  },
  {
    name: "Pod",
    apiVersion: "v1",
    resource: "pods",
    hasProtobuf: true,
    content: (bytes) => ({
      spec: { schedulerName: "none", containers: [{ name: "web", image: "example.test/web:1", env: entries(bytes) }] },
    }),
  },
  {
    name: "Route",
    apiVersion: "example.test/v1",
    resource: "routes",
    hasProtobuf: false,
    content: (bytes) => ({ spec: { rules: entries(bytes) } }),
  },
];

const RULE = {
  type: "object",
  required: ["name"],
  "x-kubernetes-validations": [{ rule: "self.value.startsWith('/')" }],
  properties: { name: { type: "string", pattern: "^V[0-9]+$" }, value: { type: "string", maxLength: 100 } },
};
const RULES = {
  type: "array",
  maxItems: 10_000,
  "x-kubernetes-list-type": "map",
  "x-kubernetes-list-map-keys": ["name"],
  items: RULE,
};
const SCHEMA = { type: "object", properties: { spec: { type: "object", properties: { rules: RULES } } } };

export const ROUTE_DEFINITION = {
  metadata: { name: "routes.example.test" },
  spec: {
    group: "example.test",
    scope: "Namespaced",
    names: { plural: "routes", kind: "Route" },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: SCHEMA } }],
  },
};
