import { QueryClientProvider } from "@tanstack/react-query";
import { Outlet, RouterProvider, createRootRoute, createRoute, createRouter, useParams } from "@tanstack/react-router";
import { UI_PATH } from "@trireme/contracts";
import type { ReactNode } from "react";
import { createRoot } from "react-dom/client";
import { queries } from "./api/access.ts";
import { token } from "./api/session.ts";
import { connect } from "./api/watches.ts";
import { deferred } from "./components/deferred.tsx";
import { ProjectsPage } from "./pages/projects.tsx";
import { Crash, Layout, NotFound } from "./pages/layout.tsx";
import { LoginPage } from "./pages/login.tsx";
import { OverviewPage } from "./pages/overview.tsx";
import { KindsPage, ListPage } from "./pages/resources/list.tsx";
import { TimelinePage } from "./pages/timeline.tsx";

/** Each page receives the parameters of its path as properties. */
const PAGES: Record<string, (params: never) => ReactNode> = {
  "/": OverviewPage,
  "/projects": ProjectsPage,
  "/projects/$namespace/$name/{-$tab}": deferred(async () => (await import("./pages/project/project.tsx")).ProjectPage),
  "/deploy": deferred(async () => (await import("./pages/deploy/deploy.tsx")).DeployPage),
  "/map/{-$tab}": deferred(async () => (await import("./pages/map/map.tsx")).MapPage),
  "/timeline": TimelinePage,
  "/cluster/{-$tab}": deferred(async () => (await import("./pages/cluster/cluster.tsx")).ClusterPage),
  "/resources": KindsPage,
  "/resources/$id": ListPage,
  "/resources/$id/$namespace/$name/{-$tab}": deferred(
    async () => (await import("./pages/resources/object.tsx")).ObjectPage,
  ),
};

function createApp(): ReactNode {
  const root = createRootRoute({
    component: () => (
      <Layout>
        <Outlet />
      </Layout>
    ),
  });
  const routes = Object.entries(PAGES).map(([path, page]) => {
    const Page = page as (params: object) => ReactNode;
    function Component(): ReactNode {
      const params: Record<string, string> = useParams({ strict: false });
      // Another object starts with fresh state. Another tab does not, so that the focus stays on the tabs.
      return <Page key={[params.id, params.namespace, params.name].join("/")} {...params} />;
    }
    return createRoute({ getParentRoute: () => root, path, component: Component });
  });
  const router = createRouter({
    routeTree: root.addChildren(routes),
    basepath: UI_PATH,
    scrollRestoration: true,
    // The default reads values as JSON, which would turn an id into a number.
    parseSearch: (text) => Object.fromEntries(new URLSearchParams(text)),
    stringifySearch: (search) => `?${new URLSearchParams(search)}`.replace(/^\?$/, ""),
    defaultNotFoundComponent: NotFound,
    defaultErrorComponent: Crash,
  });
  connect();
  return <RouterProvider router={router} />;
}

const needsLogin = token() === undefined || location.pathname === `${UI_PATH}/login`;
createRoot(document.getElementById("root")!).render(
  <QueryClientProvider client={queries}>{needsLogin ? <LoginPage /> : createApp()}</QueryClientProvider>,
);
