/** Small compose projects that differ in how they keep data, and the images that they run. */

/** Runs the body of each request as a shell script, so that the same client inspects containers under both engines. */
const BASE = String.raw`
  mkdir -p root/bin root/tmp root/www/cgi-bin && chmod 1777 root/tmp && cp /usr/bin/busybox root/bin
  for applet in $(busybox --list | grep -v busybox); do ln -s busybox root/bin/$applet; done
  printf '#!/bin/sh\nprintf "\r\n"; sh -ec "$(head -c $CONTENT_LENGTH)" 2>&1; echo "exit $?"\n' >root/www/cgi-bin/sh
  cat >root/start <<'END'
#!/bin/sh
export BOOT=$(cat /proc/sys/kernel/random/uuid)
trap 'exit 0' TERM
httpd -f -p 8080 -h /www &
wait $!
END
  chmod 755 root/start root/www/cgi-bin/sh
  tar -C root -c . | docker import -c 'CMD ["/start"]' -c 'EXPOSE 8080' - base`;

/** The Dockerfile of each image, without its first line. */
const DOCKERFILES = {
  plain: "",
  volume: "VOLUME /data",
  seeded: `RUN mkdir -p /srv/db /srv/log && echo seed >/srv/db/seed && chown -R 70:70 /srv/db && chmod 750 /srv/db
    VOLUME ["/srv/db", "/srv/log"]`,
  user: `RUN mkdir /data && chown 1000:1000 /data
    USER 1000:1000
    VOLUME /data
    HEALTHCHECK --interval=1s CMD test -w /data`,
};

export const IMAGES = Object.keys(DOCKERFILES).flatMap((name) => [`${name}:1`, `${name}:2`]);

/** Builds {@link IMAGES} with Docker. */
export const BUILD_IMAGES = [
  "set -e",
  BASE,
  ...Object.entries(DOCKERFILES).flatMap(([name, text]) => [
    `docker build -q -t ${name} - <<'END'\nFROM base\n${text}\nEND`,
    ...[1, 2].map((tag) => `printf 'FROM ${name}\\nENV VERSION=${tag}' | docker build -q -t ${name}:${tag} -`),
  ]),
].join("\n");

export interface Project {
  /** The keys of the service `app`, which the test reads and writes through. The default image is `plain`. */
  readonly app: { readonly image?: keyof typeof DOCKERFILES; readonly [key: string]: unknown };
  /** The folders and files in the container that the test appends to. Default: `/data`. */
  readonly writes?: readonly string[];
  /** Further paths that the test compares. */
  readonly reads?: readonly string[];
  readonly services?: object;
  readonly volumes?: object;
  /** Shell commands that prepare the project's folder. */
  readonly setup?: string;
}

const named = { data: {} };
const SEEDED = ["/srv/db", "/srv/log"];

export const PROJECTS: Readonly<Record<string, Project>> = {
  "image-volume": { app: { image: "volume" } },
  "image-volumes-seeded": { app: { image: "seeded" }, writes: SEEDED },
  "image-volume-user": { app: { image: "user" } },
  "image-volume-read-only-root": { app: { image: "volume", read_only: true } },
  "image-volume-hostname": { app: { image: "volume", hostname: "db1", container_name: "${COMPOSE_PROJECT_NAME}_db" } },
  "image-volume-below-named": {
    app: { image: "seeded", volumes: ["data:/srv"] },
    volumes: named,
    writes: ["/srv", ...SEEDED],
  },
  anonymous: { app: { volumes: ["/data"] } },
  "anonymous-long": { app: { image: "user", volumes: [{ type: "volume", target: "/data/" }] } },
  named: { app: { volumes: ["data:/data"] }, volumes: named },
  "named-seeded": { app: { image: "seeded", volumes: ["data:/srv/db"] }, volumes: named, writes: SEEDED },
  "named-user": { app: { image: "user", volumes: ["data:/data"] }, volumes: named },
  "named-renamed": {
    app: { volumes: ["my_data.1:/data"] },
    volumes: { "my_data.1": { name: "${COMPOSE_PROJECT_NAME}_Custom" } },
  },
  "named-twice": { app: { volumes: ["data:/data", "data:/copy:ro"] }, volumes: named, reads: ["/copy"] },
  "named-nested": {
    app: { volumes: ["data:/data", "inner:/data/inner"] },
    volumes: { ...named, inner: {} },
    writes: ["/data", "/data/inner"],
  },
  "named-from-task": {
    app: { volumes: ["data:/data"], depends_on: { init: { condition: "service_completed_successfully" } } },
    services: { init: { image: "plain:1", command: "touch /out/initialized", volumes: ["data:/out"] } },
    volumes: named,
  },
  "volumes-from": { app: { volumes_from: ["store"] }, services: { store: { image: "volume:1" } } },
  "bind-missing": { app: { volumes: ["./data:/data"] } },
  "bind-full": {
    app: { volumes: ["./config:/data"] },
    setup: `mkdir -p config/a/b; seq 400000 >config/a/b/large; echo key >config/key; ln -s a/b/large config/link
      chown -R 70:71 config/a; chmod 600 config/key; chmod 2750 config/a`,
  },
  "bind-small": { app: { volumes: ["./site:/srv/www"] }, setup: "mkdir site; echo 1 >site/page", writes: ["/srv/www"] },
  "bind-user": { app: { image: "user", volumes: ["./data:/data"] }, setup: "install -d -o 1000 -g 1000 -m 700 data" },
  "bind-outside": {
    app: { volumes: ["../${COMPOSE_PROJECT_NAME}-media:/data"] },
    setup: 'mkdir "$PWD-media"; seq 9 >"$PWD-media/film"',
  },
  "bind-above-image-volume": { app: { image: "seeded", volumes: ["./srv:/srv"] }, writes: ["/srv", ...SEEDED] },
  "bind-with-anonymous": {
    app: { volumes: ["./src:/app", "/app/modules"] },
    setup: "mkdir src; echo code >src/main",
    writes: ["/app", "/app/modules"],
  },
  "bind-file": {
    app: { volumes: ["./acme.json:/acme.json"] },
    setup: "install -m 600 /dev/null acme.json",
    writes: ["/acme.json"],
  },
  "bind-read-only": {
    app: { image: "volume", volumes: ["./media:/media:ro", "./key.pem:/key.pem:ro"] },
    setup: "mkdir media; seq 400000 >media/large; echo key >key.pem; chmod 600 key.pem",
    reads: ["/media", "/key.pem"],
  },
  "volume-driver-bind": {
    app: { volumes: ["data:/data"] },
    volumes: { data: { driver_opts: { type: "none", o: "bind", device: "${PWD}/store" } } },
    setup: "mkdir store; echo old >store/old",
  },
};
