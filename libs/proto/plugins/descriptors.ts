/**
 * A `buf generate` plugin. Writes `descriptors.ts` for the reflection service: the serialized descriptors of the
 * served proto files and their imports. Includes comments, which `grpcurl describe` prints. The option
 * `files=<prefix>+<prefix>` selects the files by name.
 *
 * The field numbers are those of google/protobuf/compiler/plugin.proto and descriptor.proto.
 */
import { readFileSync } from "node:fs";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { fieldsOf, textOf, writeResponse } from "./protocol.ts";

interface File {
  readonly name: string;
  readonly dependencies: readonly string[];
  /** Full names of all services, methods, messages and enums. */
  readonly symbols: readonly string[];
  readonly services: readonly string[];
  readonly bytes: Uint8Array;
}

const REQUEST = { parameter: 2, protoFile: 15 } as const;
const FILE = { name: 1, package: 2, dependency: 3, message: 4, enum: 5, service: 6, sourceInfo: 9 } as const;
/** Field numbers in DescriptorProto. */
const NESTED = { message: 3, enum: 4 } as const;
const METHOD = 2;

/** Returns a descriptor's name, which is field 1 in every descriptor type. */
function nameOf(descriptor: Uint8Array): string {
  return textOf(fieldsOf(descriptor).get(1)?.[0]);
}

function fileOf(bytes: Uint8Array): File {
  const fields = fieldsOf(bytes);
  const scope = textOf(fields.get(FILE.package)?.[0]);
  const symbols: string[] = [];
  const services: string[] = [];
  const addMessage = (descriptor: Uint8Array, prefix: string): void => {
    const name = `${prefix}.${nameOf(descriptor)}`;
    const inner = fieldsOf(descriptor);
    symbols.push(name, ...(inner.get(NESTED.enum) ?? []).map((one) => `${name}.${nameOf(one)}`));
    for (const one of inner.get(NESTED.message) ?? []) addMessage(one, name);
  };
  for (const one of fields.get(FILE.message) ?? []) addMessage(one, scope);
  for (const one of fields.get(FILE.enum) ?? []) symbols.push(`${scope}.${nameOf(one)}`);
  for (const one of fields.get(FILE.service) ?? []) {
    const name = `${scope}.${nameOf(one)}`;
    services.push(name);
    symbols.push(name, ...(fieldsOf(one).get(METHOD) ?? []).map((method) => `${name}.${nameOf(method)}`));
  }
  const dependencies = (fields.get(FILE.dependency) ?? []).map(textOf);
  const name = textOf(fields.get(FILE.name)?.[0]);
  // Strip comments from the well-known types: clients already ship them, and they would dominate the output.
  const kept = name.startsWith("google/protobuf/") ? without(bytes, FILE.sourceInfo) : bytes;
  return { name, dependencies, symbols, services, bytes: kept };
}

/** Returns the encoded message with the given field removed. */
function without(bytes: Uint8Array, field: number): Uint8Array {
  const reader = new BinaryReader(bytes);
  const kept: Uint8Array[] = [];
  while (reader.pos < reader.len) {
    const start = reader.pos;
    const [number, wireType] = reader.tag();
    reader.skip(wireType, number);
    if (number !== field) kept.push(bytes.subarray(start, reader.pos));
  }
  return Buffer.concat(kept);
}

/** Returns the files whose names start with one of the prefixes, and their transitive imports. */
function selectFiles(files: readonly File[], prefixes: readonly string[]): File[] {
  const byName = new Map(files.map((file) => [file.name, file]));
  const names = new Set<string>();
  const add = (name: string): void => {
    if (names.has(name)) return;
    names.add(name);
    for (const dependency of byName.get(name)?.dependencies ?? []) add(dependency);
  };
  for (const { name } of files) if (prefixes.some((prefix) => name.startsWith(prefix))) add(name);
  return files.filter(({ name }) => names.has(name));
}

function moduleOf(files: readonly File[]): string {
  const entries = files.map(({ bytes, ...file }) => ({ ...file, base64: Buffer.from(bytes).toString("base64") }));
  return [
    "// Generated from proto/ by libs/proto/plugins/descriptors.ts. Do not edit.",
    "/** A proto file for reflection. `base64` is its serialized google.protobuf.FileDescriptorProto. */",
    "export interface ProtoFile {",
    "  readonly name: string;",
    "  readonly dependencies: readonly string[];",
    "  readonly symbols: readonly string[];",
    "  readonly services: readonly string[];",
    "  readonly base64: string;",
    "}",
    "/** The files of all served gRPC services and their imports. */",
    `export const PROTO_FILES: readonly ProtoFile[] = ${JSON.stringify(entries, null, 2)};`,
    "",
  ].join("\n");
}

const request = fieldsOf(readFileSync(0));
const prefixes = textOf(request.get(REQUEST.parameter)?.[0])
  .replace(/^files=/, "")
  .split("+");
const files = selectFiles((request.get(REQUEST.protoFile) ?? []).map(fileOf), prefixes);
writeResponse([{ name: "descriptors.ts", content: moduleOf(files) }]);
