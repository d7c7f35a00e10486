import { Button } from "@mantine/core";
import { Link, useNavigate } from "@tanstack/react-router";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { AccountsPage } from "../../parts/accounts";
import { readableAddress } from "../../parts/domain-name";
import { ExportButton } from "../../parts/export";
import { rightsLabel, useRights } from "../../../shared/session";
import { useSiteColumns } from "../sites/site-select";
import { AddUser } from "./add-user";
import { DeleteSelected } from "./delete-selected";
import { exportUserList } from "./export-list";
import { UserFilters, userQuery } from "./filters";
import { UserRowMenu } from "./row-menu";
import { SeveralEditor } from "./several";
import { StateBadge } from "./state-badge";
import { QuotaUsage } from "./usage";

type User = Schemas["UserView"];

export function UsersPage() {
  const navigate = useNavigate();
  const siteColumns = useSiteColumns();
  return (
    <AccountsPage<User>
      title={t("Users")}
      about={t("Every user has a mailbox. Users from an external directory are added automatically.")}
      kind="users"
      add={t("Add a user")}
      more={<ImportLinks />}
      searchHint={t("Search name, department, title")}
      filters={(state) => <UserFilters {...state} />}
      load={(query, filters) => api("get", "/users", { query: { ...query, ...userQuery(filters) } })}
      columns={[
        { title: t("Name"), cell: (user) => user.display_name || user.name, by: "display_name" },
        { title: t("Address"), cell: (user) => readableAddress(user.mail), by: "mail" },
        { title: t("Source|of an account"), cell: (user) => (user.mapped ? t("Directory") : t("Local")), by: "origin" },
        ...siteColumns,
        { title: t("Status"), cell: (user) => <StateBadge user={user} />, by: "state" },
        { title: t("Mailbox size"), cell: (user) => bytes(user.used_bytes), by: "used_bytes" },
        { title: t("Quota"), cell: (user) => <QuotaUsage user={user} />, by: "quota_used" },
        { title: t("Last sign-in"), cell: (user) => (user.last_sign_on ? when(user.last_sign_on) : "—"), by: "last_sign_on" },
        { title: t("Admin role"), cell: (user) => (user.effective_rights === "none" ? "—" : rightsLabel(user.effective_rights)), by: "rights" },
      ]}
      open={(id) => void navigate({ to: "/users/$id", params: { id } })}
      rowMenu={(user, context) => <UserRowMenu user={user} {...context} />}
      exportList={exportUserList}
      editor={(_, close) => <AddUser close={close} />}
      several={(chosen, close, done) => <SeveralEditor users={chosen} close={close} done={done} />}
      selectionActions={(chosen, done) => <DeleteSelected users={chosen} done={done} />}
    />
  );
}

function ImportLinks() {
  const { seeAccounts, changeAccounts } = useRights();
  return seeAccounts && (
    <>
      <Button component={Link} to="/templates" variant="default">{t("Templates")}</Button>
      {changeAccounts && <Button component={Link} to="/import" variant="default">{t("Import")}</Button>}
      <ExportButton />
    </>
  );
}
