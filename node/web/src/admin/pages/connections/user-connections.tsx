import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { ConnectionList } from "./connection-list";

/** Lists the connections and web sessions of one user on all nodes. */
export function UserConnections({ user }: { user: { id: string; name: string } }): ReactElement {
  return <ConnectionList key={user.id} filter={{ user: user.id }} empty={t("{name} has no connections or web sessions", { name: user.name })} />;
}
