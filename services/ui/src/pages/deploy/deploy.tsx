import { Page } from "../../components/page.tsx";

export function DeployPage() {
  return (
    <Page title="Deploy" parent={{ to: "/apps", label: "Applications" }} command="tri apply -f compose.yaml">
      {null}
    </Page>
  );
}
