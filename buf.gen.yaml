version: v2
clean: true
plugins:
  - local: [node, libs/proto/plugins/messages.ts]
    out: libs/proto/src/gen
    strategy: all
    opt:
      - env=node
      - outputServices=grpc-js
      - esModuleInterop=true
      - importSuffix=.ts
      - enumsAsLiterals=true
      - forceLong=bigint
      - useOptionals=messages
      - oneof=unions-value
      - useExactTypes=false
      - outputJsonMethods=false
      - removeEnumPrefix=true
      - unrecognizedEnum=false
      - snakeToCamel=keys
      - useDate=true
      - outputIndex=false
  - local: [node, libs/proto/plugins/descriptors.ts]
    out: libs/proto/src/gen
    strategy: all
    opt: files=trireme/api/+grpc/+google/rpc/
