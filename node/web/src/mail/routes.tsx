import { createRootRoute, createRoute, createRouter, lazyRouteComponent, redirect } from "@tanstack/react-router";

import { MailRoute } from "./inbox/route";
import { history } from "./shell/address";
import { Failed, Missing } from "./shell/astray";
import { Shell } from "./shell/shell";

const root = createRootRoute({ component: Shell });
const getParentRoute = () => root;
const leads = (path: string, href: string) => createRoute({ getParentRoute, path, beforeLoad: () => { throw redirect({ href, replace: true }); } });
// one for both paths, so that the list stays as it is when a message is opened
const mail = createRoute({ getParentRoute, id: "inbox", component: MailRoute });

// An area finds its way below its own path by itself. Types know only the routes of the administration: use `href` and `useLocation`.
const routes = [
  mail.addChildren(["/", "/mail/$"].map((path) => createRoute({ getParentRoute: () => mail, path }))),
  createRoute({ getParentRoute, path: "/calendar/$", component: lazyRouteComponent(() => import("./calendar/page")) }),
  createRoute({ getParentRoute, path: "/contacts/$", component: lazyRouteComponent(() => import("./contacts/page")) }),
  createRoute({ getParentRoute, path: "/tasks/$", component: lazyRouteComponent(() => import("./tasks/page")) }),
  createRoute({ getParentRoute, path: "/notes/$", component: lazyRouteComponent(() => import("./notes/page")) }),
  createRoute({ getParentRoute, path: "/settings/$", component: lazyRouteComponent(() => import("./settings/page")) }),
  leads("/account", "/settings/account"),
  leads("/sorting", "/settings/rules"),
  leads("/sharing", "/settings/sharing"),
  leads("/sign-on", "/"),
];

export const router = createRouter({ routeTree: root.addChildren(routes), history, defaultErrorComponent: Failed, defaultNotFoundComponent: Missing });
