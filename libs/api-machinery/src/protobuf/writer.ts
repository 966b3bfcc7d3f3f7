import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

/** Writes whole fields: a tag and a value. */
export class FieldWriter extends BinaryWriter {
  integerField(number: number, value: number | bigint): void {
    this.tag(number, WireType.Varint).int64(value);
  }

  doubleField(number: number, value: number): void {
    this.tag(number, WireType.Bit64).double(value);
  }

  bytesField(number: number, value: Uint8Array | string): void {
    this.tag(number, WireType.LengthDelimited);
    if (typeof value === "string") this.string(value);
    else this.bytes(value);
  }

  /** Writes a length-delimited field. The `content` callback writes its payload. */
  nested(number: number, content: () => void): void {
    this.tag(number, WireType.LengthDelimited).fork();
    content();
    this.join();
  }
}
