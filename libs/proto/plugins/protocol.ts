// The protocol of `buf generate` plugins: google/protobuf/compiler/plugin.proto.
import { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";

const LENGTH_DELIMITED = 2;
const RESPONSE = { error: 1, supportedFeatures: 2, file: 15 } as const;
const FILE = { name: 1, content: 15 } as const;
const FEATURE_PROTO3_OPTIONAL = 1;

interface GeneratedFile {
  readonly name: string;
  readonly content: string;
}

/** Returns a message's length-delimited field values, keyed by field number. */
export function fieldsOf(bytes: Uint8Array): Map<number, Uint8Array[]> {
  const fields = new Map<number, Uint8Array[]>();
  const reader = new BinaryReader(bytes);
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    if (wireType !== LENGTH_DELIMITED) {
      reader.skip(wireType, number);
      continue;
    }
    const values = fields.get(number) ?? [];
    values.push(reader.bytes());
    fields.set(number, values);
  }
  return fields;
}

export function textOf(bytes: Uint8Array | undefined): string {
  return bytes === undefined ? "" : Buffer.from(bytes).toString("utf8");
}

/** Returns the files of a CodeGeneratorResponse, or throws its error. */
export function readResponse(bytes: Uint8Array): GeneratedFile[] {
  const response = fieldsOf(bytes);
  const error = textOf(response.get(RESPONSE.error)?.[0]);
  if (error !== "") throw new Error(error);
  return (response.get(RESPONSE.file) ?? []).map(fieldsOf).map((file) => ({
    name: textOf(file.get(FILE.name)?.[0]),
    content: textOf(file.get(FILE.content)?.[0]),
  }));
}

/** Writes a CodeGeneratorResponse to standard output. */
export function writeResponse(files: readonly GeneratedFile[]): void {
  const writer = new BinaryWriter();
  writer.uint32(RESPONSE.supportedFeatures << 3).uint64(FEATURE_PROTO3_OPTIONAL);
  for (const { name, content } of files) {
    writer.tag(RESPONSE.file, LENGTH_DELIMITED).fork();
    writer.tag(FILE.name, LENGTH_DELIMITED).string(name);
    writer.tag(FILE.content, LENGTH_DELIMITED).string(content);
    writer.join();
  }
  process.stdout.write(writer.finish());
}
