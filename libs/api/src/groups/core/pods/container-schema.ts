/** Containers: environment, probes, lifecycle and security context. */
import {
  type Infer,
  bool,
  inline,
  int32,
  int64,
  intOrString,
  list,
  packageOf,
  ref,
  str,
} from "../../../schema/message.ts";
import {
  LocalObjectReference,
  ObjectFieldSelector,
  ResourceFieldSelector,
  ResourceRequirements,
} from "../reference-schema.ts";

const core = packageOf("io.k8s.api.core.v1", "", "v1");

export const ConfigMapKeySelector = core.atomic("ConfigMapKeySelector", {
  ...inline(1, LocalObjectReference),
  key: str(2).required(),
  optional: bool(3).explicit(),
});

export const FileKeySelector = core.atomic("FileKeySelector", {
  volumeName: str(1).required(),
  path: str(2).required(),
  key: str(3).required(),
  optional: bool(4).explicit(),
});

export const SecretKeySelector = core.atomic("SecretKeySelector", {
  ...inline(1, LocalObjectReference),
  key: str(2).required(),
  optional: bool(3).explicit(),
});

export const EnvVarSource = core("EnvVarSource", {
  fieldRef: ref(1, ObjectFieldSelector),
  resourceFieldRef: ref(2, ResourceFieldSelector),
  configMapKeyRef: ref(3, ConfigMapKeySelector),
  secretKeyRef: ref(4, SecretKeySelector),
  fileKeyRef: ref(5, FileKeySelector).gatedBy("EnvFiles"),
});
export interface EnvVarSource extends Infer<typeof EnvVarSource> {}

export const EnvVar = core("EnvVar", {
  name: str(1).required(),
  value: str(2),
  valueFrom: ref(3, EnvVarSource),
});
export interface EnvVar extends Infer<typeof EnvVar> {}

export const ConfigMapEnvSource = core("ConfigMapEnvSource", {
  ...inline(1, LocalObjectReference),
  optional: bool(2).explicit(),
});

export const SecretEnvSource = core("SecretEnvSource", {
  ...inline(1, LocalObjectReference),
  optional: bool(2).explicit(),
});

export const EnvFromSource = core("EnvFromSource", {
  prefix: str(1),
  configMapRef: ref(2, ConfigMapEnvSource),
  secretRef: ref(3, SecretEnvSource),
});

export const ExecAction = core("ExecAction", {
  command: list(1, "string"),
});

export const HTTPHeader = core("HTTPHeader", {
  name: str(1).required(),
  value: str(2).explicit().required(),
});

export const HTTPGetAction = core("HTTPGetAction", {
  path: str(1),
  port: intOrString(2).required(),
  host: str(3),
  scheme: str(4).oneOf("HTTP", "HTTPS"),
  httpHeaders: list(5, HTTPHeader),
});
export interface HTTPGetAction extends Infer<typeof HTTPGetAction> {}

export const SleepAction = core("SleepAction", {
  seconds: int64(1).required(),
});

export const TCPSocketAction = core("TCPSocketAction", {
  port: intOrString(1).required(),
  host: str(2),
});

export const LifecycleHandler = core("LifecycleHandler", {
  exec: ref(1, ExecAction),
  httpGet: ref(2, HTTPGetAction),
  tcpSocket: ref(3, TCPSocketAction),
  sleep: ref(4, SleepAction),
});
export interface LifecycleHandler extends Infer<typeof LifecycleHandler> {}

export const Lifecycle = core("Lifecycle", {
  postStart: ref(1, LifecycleHandler),
  preStop: ref(2, LifecycleHandler),
  stopSignal: str(3).explicit().gatedBy("ContainerStopSignals"),
});

export const GRPCAction = core("GRPCAction", {
  port: int32(1).required(),
  service: str(2).explicit(),
});

export const ProbeHandler = core("ProbeHandler", {
  exec: ref(1, ExecAction),
  httpGet: ref(2, HTTPGetAction),
  tcpSocket: ref(3, TCPSocketAction),
  grpc: ref(4, GRPCAction),
});
export interface ProbeHandler extends Infer<typeof ProbeHandler> {}

export const Probe = core("Probe", {
  ...inline(1, ProbeHandler),
  initialDelaySeconds: int32(2),
  timeoutSeconds: int32(3),
  periodSeconds: int32(4),
  successThreshold: int32(5),
  failureThreshold: int32(6),
  terminationGracePeriodSeconds: int64(7).explicit(),
});
export interface Probe extends Infer<typeof Probe> {}

export const ContainerPort = core("ContainerPort", {
  name: str(1),
  hostPort: int32(2),
  containerPort: int32(3).required(),
  protocol: str(4).oneOf("TCP", "UDP", "SCTP"),
  hostIP: str(5),
});
export interface ContainerPort extends Infer<typeof ContainerPort> {}

export const ContainerResizePolicy = core("ContainerResizePolicy", {
  resourceName: str(1).required(),
  restartPolicy: str(2).oneOf("NotRequired", "RestartContainer").required(),
});

export const ContainerRestartRuleOnExitCodes = core("ContainerRestartRuleOnExitCodes", {
  operator: str(1).oneOf("In", "NotIn").required(),
  values: list(2, "int32").set(),
});

export const ContainerRestartRule = core("ContainerRestartRule", {
  action: str(1).oneOf("Restart", "RestartAllContainers").required(),
  exitCodes: ref(2, ContainerRestartRuleOnExitCodes),
});

export const AppArmorProfile = core("AppArmorProfile", {
  type: str(1).oneOf("Localhost", "RuntimeDefault", "Unconfined").required(),
  localhostProfile: str(2).explicit(),
});
export interface AppArmorProfile extends Infer<typeof AppArmorProfile> {}

export const Capabilities = core("Capabilities", {
  add: list(1, "string"),
  drop: list(2, "string"),
});

export const SELinuxOptions = core("SELinuxOptions", {
  user: str(1),
  role: str(2),
  type: str(3),
  level: str(4),
});
export interface SELinuxOptions extends Infer<typeof SELinuxOptions> {}

export const SeccompProfile = core("SeccompProfile", {
  type: str(1).oneOf("Localhost", "RuntimeDefault", "Unconfined").required(),
  localhostProfile: str(2).explicit(),
});
export interface SeccompProfile extends Infer<typeof SeccompProfile> {}

export const WindowsSecurityContextOptions = core("WindowsSecurityContextOptions", {
  gmsaCredentialSpecName: str(1).explicit(),
  gmsaCredentialSpec: str(2).explicit(),
  runAsUserName: str(3).explicit(),
  hostProcess: bool(4).explicit(),
});
export interface WindowsSecurityContextOptions extends Infer<typeof WindowsSecurityContextOptions> {}

export const SecurityContext = core("SecurityContext", {
  capabilities: ref(1, Capabilities),
  privileged: bool(2).explicit(),
  seLinuxOptions: ref(3, SELinuxOptions),
  runAsUser: int64(4).safe().explicit(),
  runAsNonRoot: bool(5).explicit(),
  readOnlyRootFilesystem: bool(6).explicit(),
  allowPrivilegeEscalation: bool(7).explicit(),
  runAsGroup: int64(8).safe().explicit(),
  procMount: str(9).oneOf("Default", "Unmasked").explicit(),
  windowsOptions: ref(10, WindowsSecurityContextOptions),
  seccompProfile: ref(11, SeccompProfile),
  appArmorProfile: ref(12, AppArmorProfile),
});

export const VolumeDevice = core("VolumeDevice", {
  name: str(1).required(),
  devicePath: str(2).required(),
});

export const VolumeMount = core("VolumeMount", {
  name: str(1).required(),
  readOnly: bool(2),
  mountPath: str(3).required(),
  subPath: str(4),
  mountPropagation: str(5).oneOf("None", "HostToContainer", "Bidirectional").explicit(),
  subPathExpr: str(6),
  recursiveReadOnly: str(7).oneOf("Disabled", "Enabled", "IfPossible").explicit(),
});
export interface VolumeMount extends Infer<typeof VolumeMount> {}

/** Fields shared by containers and ephemeral containers. In protobuf, the latter nest them in an embedded message. */
const CONTAINER_FIELDS = {
  name: str(1).required(),
  image: str(2),
  command: list(3, "string"),
  args: list(4, "string"),
  workingDir: str(5),
  ports: list(6, ContainerPort).by("containerPort", "protocol"),
  env: list(7, EnvVar).by("name"),
  resources: ref(8, ResourceRequirements).neverOmitted(),
  volumeMounts: list(9, VolumeMount).by("mountPath"),
  livenessProbe: ref(10, Probe),
  readinessProbe: ref(11, Probe),
  lifecycle: ref(12, Lifecycle),
  terminationMessagePath: str(13),
  imagePullPolicy: str(14).oneOf("Always", "IfNotPresent", "Never"),
  securityContext: ref(15, SecurityContext),
  stdin: bool(16),
  stdinOnce: bool(17),
  tty: bool(18),
  envFrom: list(19, EnvFromSource),
  terminationMessagePolicy: str(20).oneOf("File", "FallbackToLogsOnError"),
  volumeDevices: list(21, VolumeDevice).by("devicePath"),
  startupProbe: ref(22, Probe),
  resizePolicy: list(23, ContainerResizePolicy),
  restartPolicy: str(24).explicit().gatedBy("ContainerRestartRules", "Always"),
  restartPolicyRules: list(25, ContainerRestartRule).gatedBy("ContainerRestartRules"),
};

export const Container = core("Container", CONTAINER_FIELDS);
export interface Container extends Infer<typeof Container> {}

export const EphemeralContainerCommon = core("EphemeralContainerCommon", CONTAINER_FIELDS);
export interface EphemeralContainerCommon extends Infer<typeof EphemeralContainerCommon> {}

export const EphemeralContainer = core("EphemeralContainer", {
  ...inline(1, EphemeralContainerCommon),
  targetContainerName: str(2),
});
export interface EphemeralContainer extends Infer<typeof EphemeralContainer> {}
