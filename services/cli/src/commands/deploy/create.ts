import { existsSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Command } from "commander";
import { withPlace } from "../../errors/classify.ts";
import { cliError } from "../../errors/problem.ts";
import { appManifest } from "../../manifests/app-template.ts";
import { count } from "../options/cluster-option.ts";

const LABEL = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

const RULES = {
  name: {
    accepts: (text: string) => LABEL.test(text) && !/^\d/.test(text),
    rule: "up to 63 lower-case letters, digits and dashes, starting with a letter",
  },
  image: {
    accepts: (text: string) => /^[a-z0-9][a-z0-9._:/-]*(?<![:/])(?::\w[\w.-]*)?(?:@sha256:[0-9a-f]{64})?$/.test(text),
    rule: "an image such as nginx:1.27 or registry.example.com/shop:2",
  },
  port: {
    accepts: (text: string) => text === "" || (/^[1-9]\d*$/.test(text) && Number(text) <= 65_535),
    rule: "a number from 1 to 65535",
  },
  host: {
    accepts: (text: string) => text.split(".").every((part) => LABEL.test(part)) && /[a-z]/.test(text),
    rule: "a host name such as shop.example.com",
  },
  namespace: { accepts: (text: string) => LABEL.test(text), rule: "up to 63 lower-case letters, digits and dashes" },
};

type Field = keyof typeof RULES;
type Values = { [field in Field]?: string | undefined };

const QUESTIONS: readonly (readonly [Field, string])[] = [
  ["name", "Name of the application: "],
  ["image", "Image: "],
  ["port", "Port that it listens on (empty for none): "],
];

const EXAMPLE = "tri create app web --image nginx:1.27 --port 80";

export function createCommand(): Command {
  const app = new Command("app")
    .description("write a commented manifest for an image; prompts for name, image and port if they are missing")
    .argument("[name]", "name of the application")
    .option("--image <image>", "container image")
    .option("--port <port>", "port that the container listens on; adds a Service")
    .option("--host <name>", "host name to serve; adds an Ingress")
    .option("--replicas <n>", "number of pods", count(0), 1)
    .option("-n, --namespace <name>", "namespace of the objects")
    .option("-f, --file <file>", "file to write, - for stdout (default: NAME.yaml)")
    .addHelpText("after", `\nExample:\n  ${EXAMPLE}\n  tri up -f web.yaml`)
    .action(createApp);
  return new Command("create").description("write the manifest of a new application: tri create app").addCommand(app);
}

async function createApp(
  given: string | undefined,
  options: Values & { replicas: number; file?: string },
): Promise<void> {
  const values: Values = { ...options, name: given };
  if (values.name === undefined || values.image === undefined) await prompt(values);
  for (const field of Object.keys(RULES) as Field[]) {
    const [value, { accepts, rule }] = [values[field], RULES[field]];
    if (value !== undefined && !accepts(value))
      throw cliError("usage", `invalid ${field} "${value}"`, { fix: `use ${rule}` });
  }
  const { name, image } = values;
  if (name === undefined || image === undefined) {
    throw cliError("usage", "a name and --image are required", { fix: `pass both, as in \`${EXAMPLE}\`` });
  }
  const port = Number(values.port) || undefined;
  if (values.host !== undefined && port === undefined) {
    throw cliError("usage", "--host needs the port of the application", { fix: "add --port" });
  }
  const manifest = appManifest({ ...options, name, image, port });
  const { file = `${name}.yaml` } = options;
  if (file === "-") return void process.stdout.write(manifest);
  if (existsSync(file)) {
    throw cliError("file-exists", `${file} already exists`, {
      place: file,
      fix: "delete it, or choose another file with -f",
    });
  }
  await withPlace(file, () => writeFileSync(file, manifest, { flag: "wx" }));
  process.stdout.write(
    `wrote ${file}\n  start it on a local cluster:    tri up -f ${file}\n  or on the current cluster:      tri apply -f ${file}\n`,
  );
}

/** Reads the missing values from stdin, until it ends. On a terminal, an invalid answer repeats the question. */
async function prompt(values: Values): Promise<void> {
  const { isTTY } = process.stdin;
  // The terminal's own line editing is sufficient, and keeps Ctrl-C working.
  const reader = createInterface({ input: process.stdin, terminal: false });
  const lines = reader[Symbol.asyncIterator]();
  try {
    for (const [field, question] of QUESTIONS) {
      while (values[field] === undefined) {
        process.stderr.write(question);
        const line = await lines.next();
        const answer = line.done === true ? undefined : line.value.trim();
        if (!isTTY || answer === undefined) process.stderr.write(`${answer ?? ""}\n`);
        if (answer === undefined) return;
        if (isTTY && !RULES[field].accepts(answer)) process.stderr.write(`  use ${RULES[field].rule}\n`);
        else values[field] = answer;
      }
    }
  } finally {
    reader.close();
  }
}
