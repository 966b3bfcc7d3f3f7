import fc from "fast-check";

/** Seed of the property tests. Fixed, so that failures are reproducible. TRIREME_SEED=<number> overrides it. */
fc.configureGlobal({ seed: Number(process.env["TRIREME_SEED"] ?? 20_261_122) });
