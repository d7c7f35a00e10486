import { Menu } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import { type ReactElement, type ReactNode, useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";
import type { RowContext } from "../../parts/accounts";
import { IfChangeable, usePermissions } from "../../parts/permissions";
import { RowMenu } from "../../parts/row-menu";
import { DeleteDialog } from "./delete-selected";
import { helpDeskTabs, ResetPassword } from "./help-desk-user";

type User = Schemas["UserView"];

/** Leads to the most used tabs of a user's page, and has the most used action of the role. Permissions are loaded when the menu opens. */
export function UserRowMenu({ user, rememberView, deselect }: RowContext & { user: User }): ReactElement {
  const { seeAccounts } = useRights();
  const [dialog, setDialog] = useState<"delete" | "password">();
  const close = () => setDialog(undefined);
  const tabLink = (tab: string, label: string): ReactElement => (
    <Menu.Item key={tab} onClick={rememberView} renderRoot={(props) => <Link {...props} to="/users/$id" params={{ id: user.id }} search={{ tab }} />}>{label}</Menu.Item>
  );
  return (
    <>
      <RowMenu name={user.display_name || user.name}>
        {seeAccounts ? (
          <>
            <IfChangeable id={user.id}>{tabLink("sign-in", t("Reset password or disable"))}</IfChangeable>
            {tabLink("forwarding", t("Forwarding and out of office"))}
            {tabLink("limits", t("Rights and limits"))}
            <IfChangeable id={user.id}>
              {tabLink("sharing", t("Sharing"))}
              {user.removable && <><Menu.Divider /><Menu.Item onClick={() => setDialog("delete")}>{t("Delete user")}</Menu.Item></>}
            </IfChangeable>
          </>
        ) : <HelpDeskItems user={user} tabLink={tabLink} onReset={() => setDialog("password")} />}
      </RowMenu>
      {dialog === "delete" && <DeleteDialog users={[user]} done={deselect} close={close} />}
      {dialog === "password" && <ResetPassword user={user} close={close} />}
    </>
  );
}

function HelpDeskItems({ user, tabLink, onReset }: { user: User; tabLink: (tab: string, label: string) => ReactElement; onReset: () => void }): ReactNode {
  const permissions = usePermissions(user.id).data;
  return permissions && (
    <>
      {permissions.reset_password && user.purpose === "person" && <Menu.Item onClick={onReset}>{t("Reset password")}</Menu.Item>}
      {helpDeskTabs(user, permissions).map((tab) => tabLink(tab.id, tab.label))}
    </>
  );
}
