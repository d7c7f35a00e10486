import { Outlet } from "@tanstack/react-router";

import { Editors } from "../compose/host";

export function Shell() {
  return <><Outlet /><Editors /></>;
}
