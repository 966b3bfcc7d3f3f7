import type { BundleLayer, DebianLayer, FilesLayer, ImageRecipe } from "../../images/recipe.ts";

/**
 * Image recipes for the blog, built from Debian packages and the programs in app/. All images share the base layer, and
 * those of the programs also share Node.
 */

/** The `uid:gid` that the apps run as. They must match compose.yaml. */
const APP = "10001:10001";
const POSTGRES = "10002:10002";

const APPLETS =
  "sh cat chmod cp date env false grep head id kill ls mkdir mv ps rm sed sha256sum sleep sync tail tar test true wget";

/** Base filesystem: merged-/usr layout, user accounts, and a shell with the tools that scripts need. */
const layout: FilesLayer = {
  from: "files",
  folders: { root: 0o700, tmp: 0o1777, "usr/bin": 0o755, "usr/sbin": 0o755, "usr/lib": 0o755, "usr/lib64": 0o755 },
  links: {
    bin: "usr/bin",
    sbin: "usr/sbin",
    lib: "usr/lib",
    lib64: "usr/lib64",
    ...Object.fromEntries(APPLETS.split(" ").map((name) => [`usr/bin/${name}`, "busybox"])),
  },
  texts: {
    "etc/passwd":
      "root:x:0:0:root:/root:/bin/sh\napp:x:10001:10001:app:/tmp:/bin/sh\npostgres:x:10002:10002:postgres:/tmp:/bin/sh\n",
    "etc/group": "root:x:0:\napp:x:10001:\npostgres:x:10002:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
  },
};

const base: DebianLayer = {
  from: "debian",
  packages: ["busybox-static", "libatomic1", "libc6", "libgcc-s1", "libstdc++6", "libssl3", "zlib1g"],
  without: ["debconf"],
  // Drop the unused gconv (character set conversion) and Perl modules.
  drop: ["usr/lib/*/gconv/*", "usr/lib/*/perl/*"],
};

/** Packages that are only needed to install and configure other packages. */
const INSTALLERS = ["debconf", "init-system-helpers", "lsb-base", "adduser", "ucf", "perl", "dpkg", "sensible-utils"];

const nginx: DebianLayer = { from: "debian", packages: ["nginx"], without: [...INSTALLERS, "iproute2"] };

const redis: DebianLayer = { from: "debian", packages: ["redis-server"], without: INSTALLERS };

const postgres: DebianLayer = {
  from: "debian",
  packages: ["postgresql-15"],
  // Leave out LLVM: it is very large and only used for JIT compilation, which short queries do not need.
  without: [...INSTALLERS, "postgresql-common", "postgresql-client-common", "ssl-cert", "locales", "libllvm14"],
  drop: ["usr/lib/postgresql/*/lib/bitcode/*", "usr/lib/postgresql/*/lib/llvmjit*"],
};

const ENTRYPOINT = "usr/local/bin/docker-entrypoint.sh";
const POSTGRES_SETTINGS = [
  "listen_addresses=*",
  "unix_socket_directories=/run/postgresql",
  "shared_buffers=32MB",
  "max_connections=60",
  "jit=off",
];

const program = (name: string): BundleLayer => ({
  from: "bundle",
  entry: `app/${name}/main.ts`,
  to: `app/${name}.cjs`,
});

const nodeImage = (name: string, tag: string, ports: readonly string[]): ImageRecipe => ({
  name: `trireme.local/blog-${name}:${tag}`,
  layers: [layout, base, { from: "node" }, program(name)],
  config: {
    entrypoint: ["/usr/local/bin/node", "--enable-source-maps", `/app/${name}.cjs`],
    env: ["NODE_ENV=production", `VERSION=${tag}`],
    exposedPorts: ports,
    user: APP,
  },
});

export const images: readonly ImageRecipe[] = [
  {
    name: "trireme.local/blog-frontend:1",
    layers: [layout, base, nginx, { from: "files", copy: { "srv/blog": "frontend" } }],
    config: {
      // nginx shuts down gracefully on SIGQUIT, not on SIGTERM.
      entrypoint: ["/usr/sbin/nginx", "-e", "stderr", "-c", "/etc/nginx/nginx.conf", "-g", "daemon off;"],
      exposedPorts: ["8080/tcp"],
      user: APP,
      stopSignal: "SIGQUIT",
    },
  },
  // Build two versions to demonstrate a rolling update.
  nodeImage("backend", "1", ["8080/tcp"]),
  nodeImage("backend", "2", ["8080/tcp"]),
  nodeImage("worker", "1", ["8080/tcp"]),
  nodeImage("mail", "1", ["2525/tcp", "8080/tcp"]),
  {
    name: "trireme.local/blog-redis:1",
    layers: [layout, base, redis],
    config: { entrypoint: ["/usr/bin/redis-server"], exposedPorts: ["6379/tcp"], user: APP },
  },
  {
    name: "trireme.local/blog-postgres:1",
    layers: [
      layout,
      base,
      postgres,
      { from: "files", copy: { [ENTRYPOINT]: "postgres/docker-entrypoint.sh" }, executable: [ENTRYPOINT] },
    ],
    config: {
      entrypoint: ["docker-entrypoint.sh"],
      cmd: ["postgres", ...POSTGRES_SETTINGS.flatMap((setting) => ["-c", setting])],
      env: [
        "PATH=/usr/local/bin:/usr/bin:/usr/lib/postgresql/15/bin",
        "PG_MAJOR=15",
        "PGDATA=/var/lib/postgresql/data/cluster",
      ],
      exposedPorts: ["5432/tcp"],
      user: POSTGRES,
      // PostgreSQL's fast shutdown: it closes connections and loses no committed data.
      stopSignal: "SIGINT",
    },
  },
];
