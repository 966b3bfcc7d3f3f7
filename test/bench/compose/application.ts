/** The images and services of the benchmark. The application starts at once, so all costs are those of the platform. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { busyboxImage } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";

const APP_IMAGE = "bench.test/app:1";
/** The application with 200 MB in 5,000 further files. */
export const BASE_IMAGE = "bench.test/base:1";
/** The version that exits at once. */
export const BROKEN = "broken";
export const CRASH_PATH = "/cgi-bin/crash";

/** Its page identifies the process. */
const SERVE = `#!/bin/sh
[ "$VERSION" != ${BROKEN} ] || exit 1
trap 'exit 0' TERM
trap 'exit 1' USR1
cat /proc/sys/kernel/random/uuid >/www/index.html
httpd -f -p 8080 -h /www &
wait
`;

/** Writes an archive for each image, and returns their paths. */
export async function writeImages(folder: string): Promise<Record<"app" | "base", string>> {
  const file = (path: string, text: string) =>
    ({ type: "file", path, content: Buffer.from(text), mode: 0o755 }) as const;
  const scripts = await layerOf([file("bin/serve", SERVE), file(`www${CRASH_PATH}`, "#!/bin/sh\nkill -USR1 1\n")]);
  const bulk = await layerOf(
    Array.from({ length: 5000 }, (_, i) => file(`var/${i}`, randomBytes(20_000).toString("hex"))),
  );
  const layers = [...(await busyboxImage()).layers, scripts];
  const config = { entrypoint: [], cmd: ["serve"], exposedPorts: ["8080/tcp"] };
  const paths = { app: join(folder, "app.tar"), base: join(folder, "base.tar") };
  writeFileSync(paths.app, await packImages([{ name: APP_IMAGE, layers, config }], process.arch));
  writeFileSync(paths.base, await packImages([{ name: BASE_IMAGE, layers: [...layers, bulk], config }], process.arch));
  return paths;
}

export interface Site {
  readonly name: string;
  readonly port: number;
  readonly version: string;
  /** Between two health checks. */
  readonly intervalSeconds: number;
  /** Further keys of the service web. */
  readonly web?: object;
}

/** Returns a compose file of three services. Swarm has no `depends_on`, and its virtual IPs would need IPVS. */
export function composeFile({ intervalSeconds, port, version, web }: Site, isSwarm: boolean): string {
  const test = ["CMD", "wget", "-qO", "/dev/null", "http://127.0.0.1:8080/"];
  const service = (dependency?: string): object => ({
    image: APP_IMAGE,
    healthcheck: { test, interval: `${intervalSeconds}s`, timeout: "5s" },
    ...(isSwarm ? { deploy: { endpoint_mode: "dnsrr" } } : { restart: "unless-stopped" }),
    ...(!isSwarm && dependency && { depends_on: [dependency] }),
  });
  const ports = [isSwarm ? { published: port, target: 8080, mode: "host" } : `${port}:8080`];
  const services = {
    db: { ...service(), volumes: ["data:/data"] },
    api: service("db"),
    web: { ...service("api"), ports, environment: { VERSION: version }, ...web },
  };
  return JSON.stringify({ ...(isSwarm && { version: "3.8" }), services, volumes: { data: {} } });
}
