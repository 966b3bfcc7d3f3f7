/** The X.509 library and its dependencies, in a separate module so that they can be loaded lazily. */
import "reflect-metadata";
import { webcrypto } from "node:crypto";
import * as x509 from "@peculiar/x509";

x509.cryptoProvider.set(webcrypto as unknown as typeof crypto);

export { x509 };
