import { decodeProtobuf, encodeProtobuf } from "../../../libs/api-machinery/src/index.ts";
import { create } from "../api.ts";
import { OBJECTS } from "../examples.ts";
import { unlessRejected } from "../target.ts";

const encoded = await Promise.all(OBJECTS.map(({ value }) => unlessRejected(() => encodeProtobuf(value))));

export const seeds = encoded.filter((bytes) => bytes !== undefined);

export const run = (data: Buffer) => create(() => decodeProtobuf(data));
