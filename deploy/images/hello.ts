import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { type Busybox, findBusybox } from "./busybox.ts";
import { type Image, layerOf } from "./image.ts";
import type { TarEntry } from "./tar.ts";

/** Listen backlog. busybox nc derives it from the number of `-l` flags. */
const BACKLOG = 64;

/** Idle timeout of keep-alive connections, in seconds. */
const IDLE_SECONDS = 5;

/** Marker file created when the container receives SIGTERM. */
const CLOSING = "/tmp/closing";

/**
 * Entrypoint script that serves the pod name on port 8080. `/readyz` and `/livez` are plain files: delete one
 * (`rm /www/readyz`, or request `/cgi-bin/fail?readyz`) to make that probe fail. The shell runs as PID 1. On SIGTERM it
 * serves the connections already in the accept queue, responds with `Connection: close`, and exits once the last
 * connection has closed.
 */
const START = `#!/bin/sh
mkdir -p /www/cgi-bin
hostname >/www/index.html
for file in healthz readyz livez; do echo ok >/www/$file; done
finish() {
  echo "hello: SIGTERM, bye"
  : >${CLOSING}
  # The receive queue of a listening socket is the number of connections not accepted yet.
  while grep -qE ':1F90 [0:]+ 0A [0-9A-F]+:0*[1-9A-F]' /proc/net/tcp /proc/net/tcp6; do :; done
  kill $server
  while pidof respond >/dev/null; do usleep 20000; done
  exit 0
}
nc -${"l".repeat(BACKLOG)} -p 8080 -e /bin/respond &
server=$!
trap finish TERM INT
echo "hello: version $VERSION on $(hostname) listens on 8080"
wait $server
`;

/** Script that serves static text files and CGI programs on one connection. It avoids forking for each request. */
const RESPOND = `#!/bin/sh
cr='\r'
newline='
'
eol="$cr$newline"
# Write head and body at once: Nagle's algorithm would delay the second write.
reply() {
  body=$2
  [ "$method" = HEAD ] && body=
  head="HTTP/1.1 $1$eol""Content-Type: text/plain$eol""Content-Length: \${#2}$eol""Connection: $connection$eol"
  printf '%s' "$head""Keep-Alive: timeout=${IDLE_SECONDS}$eol$eol$body"
}
while read -r -t ${IDLE_SECONDS} method target version; do
  connection=close
  [ "$version" = "HTTP/1.1$cr" ] && connection=keep-alive
  while read -r -t ${IDLE_SECONDS} name value && [ "$name" != "$cr" ]; do
    case "$name$value" in [Cc]onnection:[Cc]lose*) connection=close ;; esac
  done
  [ -e ${CLOSING} ] && connection=close
  case "$target" in *\\?*) query=\${target#*\\?} ;; *) query= ;; esac
  file="/www\${target%%\\?*}"
  [ -d "$file" ] && file="\${file%/}/index.html"
  case "$method $file" in
    *..*) connection=close; reply "400 Bad Request" "no .. here$newline" ;;
    "GET /www/cgi-bin/"*)
      connection=close
      if [ -x "$file" ]; then printf 'HTTP/1.1 200 OK\\r\\nConnection: close\\r\\n'; QUERY_STRING=$query "$file"
      else reply "404 Not Found" "no program $file$newline"; fi ;;
    "GET "* | "HEAD "*)
      if [ -f "$file" ]; then
        text=
        while IFS= read -r line || [ -n "$line" ]; do text="$text$line$newline"; done <"$file"
        reply "200 OK" "$text"
      else reply "404 Not Found" "no file $file$newline"; fi ;;
    *) connection=close; reply "405 Method Not Allowed" "GET or HEAD$newline" ;;
  esac
  [ $connection = close ] && exit
done
`;

const FAIL = `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
case "$QUERY_STRING" in
  healthz | readyz | livez) rm -f "/www/$QUERY_STRING"; echo "$QUERY_STRING fails from now on" ;;
  *) echo "usage: /cgi-bin/fail?healthz, ?readyz or ?livez" ;;
esac
`;

const PASS = `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
case "$QUERY_STRING" in
  healthz | readyz | livez) echo ok >"/www/$QUERY_STRING"; echo "$QUERY_STRING passes from now on" ;;
  *) echo "usage: /cgi-bin/pass?healthz, ?readyz or ?livez" ;;
esac
`;

const ENV = `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
env
`;

/** Returns the example web server images, which tests also use. There are two versions, to allow rolling updates. */
export async function helloImages(busybox = findBusybox()): Promise<Image[]> {
  const layers = [await layerOf(rootFilesystem(busybox))];
  return ["1", "2"].map((version) => ({
    name: `trireme.local/hello:${version}`,
    layers,
    config: { entrypoint: ["/bin/hello"], env: [`VERSION=${version}`], exposedPorts: ["8080/tcp"] },
  }));
}

/** Returns the image whose init containers fill the volumes of compose projects. It shares the layer of hello. */
export async function busyboxImage(busybox = findBusybox()): Promise<Image> {
  return { name: BUSYBOX_IMAGE, layers: [await layerOf(rootFilesystem(busybox))], config: { entrypoint: [] } };
}

function rootFilesystem({ content, applets }: Busybox): TarEntry[] {
  const script = (file: string, text: string): TarEntry => ({
    type: "file",
    path: file,
    content: Buffer.from(text),
    mode: 0o755,
  });
  return [
    ...["bin", "etc", "root", "tmp", "var", "www", "www/cgi-bin"].map((dir): TarEntry => ({
      type: "directory",
      path: dir,
      mode: dir === "tmp" ? 0o1777 : 0o755,
    })),
    { type: "file", path: "bin/busybox", content, mode: 0o755 },
    ...applets.map((name): TarEntry => ({ type: "symlink", path: `bin/${name}`, target: "busybox" })),
    { type: "file", path: "etc/passwd", content: Buffer.from("root:x:0:0:root:/root:/bin/sh\n") },
    { type: "file", path: "etc/group", content: Buffer.from("root:x:0:\n") },
    script("bin/hello", START),
    script("bin/respond", RESPOND),
    script("www/cgi-bin/fail", FAIL),
    script("www/cgi-bin/pass", PASS),
    script("www/cgi-bin/env", ENV),
  ];
}
