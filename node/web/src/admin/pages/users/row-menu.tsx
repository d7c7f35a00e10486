import { Menu } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";
import type { RowContext } from "../../parts/accounts";
import { RowMenu } from "../../parts/row-menu";
import { DeleteDialog } from "./delete-selected";

/** Leads to the most used tabs of a user's page, and deletes the user. */
export function UserRowMenu({ user, rememberView, deselect }: RowContext & { user: Schemas["UserView"] }): ReactElement {
  const canChange = useRights().changeAccounts;
  const [deleting, setDeleting] = useState(false);
  const tabLink = (tab: string, label: string): ReactElement => (
    <Menu.Item onClick={rememberView} renderRoot={(props) => <Link {...props} to="/users/$id" params={{ id: user.id }} search={{ tab }} />}>{label}</Menu.Item>
  );
  return (
    <>
      <RowMenu name={user.display_name || user.name}>
        {canChange && tabLink("sign-in", t("Reset password or disable"))}
        {tabLink("forwarding", t("Forwarding and out of office"))}
        {tabLink("limits", t("Rights and limits"))}
        {canChange && tabLink("sharing", t("Sharing"))}
        {canChange && user.removable && <><Menu.Divider /><Menu.Item onClick={() => setDeleting(true)}>{t("Delete user")}</Menu.Item></>}
      </RowMenu>
      {deleting && <DeleteDialog users={[user]} done={deselect} close={() => setDeleting(false)} />}
    </>
  );
}
