import { YAML_OPTIONS } from "@trireme/api";
import { NAME_LABEL } from "@trireme/extensions";
import { stringify } from "yaml";

export interface App {
  readonly name: string;
  readonly image: string;
  readonly replicas: number;
  /** Undefined for an application that accepts no connections. */
  readonly port?: number | undefined;
  readonly host?: string | undefined;
  readonly namespace?: string | undefined;
}

/** Returns a commented manifest: a Deployment, a Service if the application has a port, and an Ingress for its host. */
export function appManifest(app: App): string {
  const documents = [deployment(app)];
  if (app.port !== undefined) documents.push(service(app));
  if (app.host !== undefined) documents.push(ingress(app, app.host));
  return documents.join("---\n");
}

/** Quotes strings such as "no" that YAML would read as another type. */
function scalar(text: string): string {
  return stringify(text, { ...YAML_OPTIONS, version: "1.1", lineWidth: 0 }).trimEnd();
}

function label({ name }: App): string {
  return `${NAME_LABEL}: ${scalar(name)}`;
}

function metadata(app: App): string {
  const namespace = app.namespace === undefined ? "" : `\n  namespace: ${scalar(app.namespace)}`;
  return `metadata:\n  name: ${scalar(app.name)}${namespace}\n  labels:\n    ${label(app)}`;
}

function deployment(app: App): string {
  const serving = `
          ports:
            - name: main
              containerPort: ${app.port}
          # A pod receives traffic only while this check passes.
          # For HTTP, replace tcpSocket with: httpGet: { path: /healthz, port: main }
          readinessProbe:
            tcpSocket:
              port: main
            periodSeconds: 2`;
  return `# The Deployment keeps the application running, and replaces its pods gradually after a change.
apiVersion: apps/v1
kind: Deployment
${metadata(app)}
spec:
  # The number of copies (pods). Use two or more to stay available when a node fails.
  replicas: ${app.replicas}
  # Must match the labels of the template, and cannot be changed later.
  selector:
    matchLabels:
      ${label(app)}
  template:
    metadata:
      labels:
        ${label(app)}
    spec:
      containers:
        - name: ${scalar(app.name)}
          # Pulled from its registry, unless it was sent to the cluster with \`tri image push\`.
          image: ${scalar(app.image)}
          # env:
          #   - name: LOG_LEVEL
          #     value: debug${app.port === undefined ? "" : serving}
          resources:
            # Reserved on the node. 1000m is one core.
            requests:
              cpu: 50m
              memory: 64Mi
            # The container is restarted if it uses more.
            limits:
              memory: 512Mi
`;
}

function service(app: App): string {
  return `# The Service balances connections over the ready pods. Other pods connect to ${app.name}:${app.port}.
apiVersion: v1
kind: Service
${metadata(app)}
spec:
  # ClusterIP is reachable only inside the cluster. NodePort also opens a port on every node.
  type: ${app.host === undefined ? "NodePort" : "ClusterIP"}
  selector:
    ${label(app)}
  ports:
    - port: ${app.port}
      targetPort: main
`;
}

function ingress(app: App, host: string): string {
  return `# The Ingress routes HTTP requests for the host name to the Service.
apiVersion: networking.k8s.io/v1
kind: Ingress
${metadata(app)}
  # For HTTPS, set the cluster setting ingress.acme-directory and uncomment annotations and tls.
  # annotations:
  #   kubernetes.io/tls-acme: "true"
spec:
  # tls:
  #   - hosts: [${scalar(host)}]
  #     secretName: ${app.name}-tls
  rules:
    - host: ${scalar(host)}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: ${scalar(app.name)}
                port:
                  number: ${app.port}
`;
}
