version: v2
modules:
  - path: proto
lint:
  use: [STANDARD]
  # These packages are other projects' wire formats: their names and layout are theirs.
  ignore:
    - proto/etcdserverpb
    - proto/mvccpb
    - proto/google
    - proto/grpc
    - proto/containerd
    - proto/runtime
    - proto/csi
    - proto/pluginregistration
breaking:
  use: [FILE]
