import { useMutation, useQuery } from "@tanstack/react-query";
import { LOGIN_OPTIONS_PATH, type LoginOptions, UI_PATH } from "@trireme/contracts";
import { useState } from "react";
import { readUser } from "../api/access.ts";
import { request } from "../api/http.ts";
import { finishLogin, startLogin } from "../api/login.ts";
import { logIn } from "../api/session.ts";
import { Button } from "../components/action.tsx";
import { Brand } from "../components/icon.tsx";
import { Command, Loading, Notice, Problems } from "../components/page.tsx";

/** Returns the address of the page, and removes codes from it before anything else happens. */
function takeUrl(): URL {
  const url = new URL(location.href);
  history.replaceState(null, "", `${UI_PATH}/login`);
  // A link that is pasted into this tab changes only the fragment.
  addEventListener("hashchange", () => location.reload());
  return url;
}

export function LoginPage() {
  const [url] = useState(takeUrl);
  const [token, setToken] = useState("");
  const wanted = url.pathname.slice(UI_PATH.length);
  const next = url.searchParams.get("next") ?? (wanted === "/login" ? "/" : wanted + url.search);
  const link = useQuery({
    queryKey: ["login"],
    queryFn: () => finishLogin(url),
    retry: false,
    refetchOnWindowFocus: false,
    refetchOnReconnect: false,
  });
  const options = useQuery({
    queryKey: [LOGIN_OPTIONS_PATH],
    queryFn: () => request<LoginOptions>(LOGIN_OPTIONS_PATH, { token: "" }),
    enabled: link.isError || link.data === false,
  });
  const pasted = useMutation({ mutationFn: () => readUser(token.trim()).then(() => logIn(token.trim(), next)) });
  if (link.isPending || link.data) return <Loading />;
  return (
    <main className="login">
      <Brand />
      <div className="card stack">
        <h1>Log in</h1>
        {url.searchParams.get("reason") === "expired" && <Notice tone="idle">Your session has ended.</Notice>}
        <Problems error={pasted.error ?? link.error} />
        <p>Run this command. It opens a link that logs you in with the permissions of your kubeconfig.</p>
        <Command text="tri ui" />
        {options.data?.issuers.map((issuer) => (
          <Button key={issuer.url} variant="primary" onClick={() => void startLogin(issuer, next)}>
            Log in with {new URL(issuer.url).host}
          </Button>
        ))}
        <form
          onSubmit={(event) => {
            event.preventDefault();
            pasted.mutate();
          }}
        >
          <label htmlFor="token">Or paste a bearer token</label>
          <div className="row">
            <input
              id="token"
              type="password"
              autoComplete="off"
              value={token}
              onChange={(event) => setToken(event.target.value)}
            />
            <Button unless={token.trim() === "" && "Paste a token first."}>Log in</Button>
          </div>
        </form>
      </div>
    </main>
  );
}
