// The load of the part `access`, on the first server. Values are operations per second.
import { type Request, measure, prepare, sendAll } from "./api-load.ts";
import { Client, isOk, textOf, until } from "./client.ts";
import { type Job, type Load, SELECTED } from "./load.ts";

/** The number of namespaces that the access reviews refer to. */
const TEAMS = 50;
const QUOTA = { hard: { pods: "20", "requests.cpu": "4", "requests.memory": "8Gi" } };

interface Row {
  readonly figure: string;
  readonly clients: number;
  readonly count: number;
  readonly send: Request;
  readonly settle?: () => Promise<void>;
}

/** Creates namespaces `team-N`, each with a quota and a binding for the user of the same name. */
class Teams {
  private readonly client: Client;
  private count = 0;
  private guests = 0;

  constructor(client: Client) {
    this.client = client;
  }

  readonly create: Request = async () => {
    const name = `team-${this.count++}`;
    await this.client.call("POST", "/api/v1/namespaces", { metadata: { name } });
    await this.client.call("POST", `/apis/rbac.authorization.k8s.io/v1/namespaces/${name}/rolebindings`, {
      metadata: { name },
      roleRef: { kind: "ClusterRole", name: "edit" },
      subjects: [{ kind: "User", name }],
    });
    return this.client.send("POST", `/api/v1/namespaces/${name}/resourcequotas`, { metadata: { name }, spec: QUOTA });
  };

  /** Waits for the controllers to complete the newest namespace. */
  readonly settle = async (): Promise<void> => {
    const name = `team-${this.count - 1}`;
    const get = (object: string) => this.client.send("GET", `/api/v1/namespaces/${name}/${object}`);
    for (const object of ["serviceaccounts/default", "configmaps/kube-root-ca.crt"]) {
      await until(object, async () => isOk(await get(object)));
    }
    await until("the usage of the quota", async () => textOf(await get(`resourcequotas/${name}`)).includes('"used"'));
  };

  /** Every second review is of a user who has no binding, and no earlier review. Throws if the decision is wrong. */
  readonly review: Request = async (i) => {
    const namespace = `team-${(i >> 1) % TEAMS}`;
    const isOwn = i % 2 === 0;
    const user = isOwn ? namespace : `guest-${this.guests++}`;
    const resourceAttributes = { namespace, verb: "create", group: "apps", resource: "deployments" };
    const spec = { user, groups: ["system:authenticated"], resourceAttributes };
    const reply = await this.client.send("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", { spec });
    if (isOk(reply) && !textOf(reply).includes(`"allowed":${isOwn}`)) throw new Error(`wrong: ${textOf(reply)}`);
    return reply;
  };
}

export async function* accessLoad({ cluster: { servers, credentials }, isSmall, rounds }: Job): Load {
  const client = new Client(servers[0]!.address, credentials);
  const teams = new Teams(client);
  const connect: Request = () => client.getOnce("/api/v1/namespaces/default");
  const all: Row[] = [
    { figure: "get on a new TLS connection, 16 clients", clients: 16, count: 600, send: connect },
    {
      figure: "create Namespace, RoleBinding and quota, 16 clients",
      clients: 16,
      count: 200,
      send: teams.create,
      settle: teams.settle,
    },
    { figure: "access review, 64 clients", clients: 64, count: 6000, send: teams.review },
  ];
  const rows = all
    .filter(({ figure }) => SELECTED.test(figure))
    .map((row) => ({ ...row, count: isSmall ? row.count / 10 : row.count }));

  await prepare(16, TEAMS, teams.create);
  await teams.settle();
  // The rules of `edit` are aggregated by a controller.
  await until("the role edit", async () =>
    textOf(await client.send("GET", "/apis/rbac.authorization.k8s.io/v1/clusterroles/edit")).includes("deployments"),
  );
  for (const { clients, count, send } of rows) await prepare(clients, count / 2, send);
  await teams.settle();
  yield [];
  for (let round = 0; round < rounds; round++) {
    for (const { figure, clients, count, send, settle } of rows) {
      yield measure(servers, figure, count, () => sendAll(clients, count, send), settle);
    }
  }
}
