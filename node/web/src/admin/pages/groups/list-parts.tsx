// The filter, the row menu and the export of the group list.

import { Menu } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import { rightsLabel } from "../../../shared/session";
import { useUserExport } from "../../parts/export";
import { type ExportColumn, saveList } from "../../parts/export-list";
import { FilterSelect, type FilterState } from "../../parts/list-filter";
import { IfChangeable } from "../../parts/permissions";
import { RowMenu } from "../../parts/row-menu";
import { RuleTargetWarning } from "../../parts/rule-target-warning";

type Group = Schemas["GroupView"];

export const KIND_LABELS: Record<Schemas["GroupKind"], string> = {
  static: t("Static"),
  dynamic: t("Dynamic"),
  synchronised: t("Synchronised|group"),
  mailing_list: t("Mailing list"),
};

export const SENDER_LABELS: Record<string, string> = {
  anyone: t("Anyone, including external senders"),
  inside: t("Authenticated users only"),
  members: t("Members only"),
  some: t("Specific senders"),
};

export function DeletionConsequence({ id }: { id: string }): ReactElement {
  return (
    <>
      {t("The members are not deleted, but they lose the rights that this group grants.")}
      <RuleTargetWarning accounts={[id]} />
    </>
  );
}

const COLUMNS: ExportColumn<Group>[] = [
  [t("Name"), (group) => group.name],
  [t("Full name"), (group) => group.display_name],
  [t("Address"), (group) => group.mail],
  [t("Type"), (group) => KIND_LABELS[group.kind]],
  [t("Members"), (group) => group.member_count],
  [t("Allowed senders"), (group) => SENDER_LABELS[group.senders]],
  [t("Admin role"), (group) => (group.rights === "none" ? "" : rightsLabel(group.rights))],
];

export function exportGroupList(groups: Group[]): void {
  saveList("group-list", COLUMNS, groups);
}

export function KindFilter(state: FilterState): ReactElement {
  const kinds = Object.entries(KIND_LABELS).map(([value, label]) => ({ value, label }));
  return (
    <FilterSelect
      {...state}
      name="kind"
      label={t("Filter by type")}
      placeholder={t("All types")}
      data={kinds}
    />
  );
}

export function GroupRowMenu({ group }: { group: Group }): ReactElement {
  const navigate = useNavigate();
  const queries = useQueryClient();
  const members = useUserExport(group);
  const [deleting, setDeleting] = useState(false);
  const deletion = useMutation({
    mutationFn: () => api("delete", "/groups/{id}", { at: { id: group.id } }),
    onSuccess: () => queries.invalidateQueries(),
  });
  return (
    <>
      <RowMenu name={group.name}>
        <Menu.Item onClick={() => void navigate({ to: "/groups", search: { open: group.id } })}>
          {t("Members and senders")}
        </Menu.Item>
        <Menu.Item onClick={() => members.mutate()}>{t("Export members (CSV)")}</Menu.Item>
        {!group.mapped && (
          <IfChangeable id={group.id}>
            <Menu.Divider />
            <Menu.Item onClick={() => setDeleting(true)}>{t("Delete group")}</Menu.Item>
          </IfChangeable>
        )}
      </RowMenu>
      <ProblemAlert error={members.error} />
      {deleting && (
        <Confirm
          opened
          title={t("{action} {what}?", { action: t("Delete group"), what: group.name })}
          action={t("Delete group")}
          busy={deletion.isPending}
          error={deletion.error}
          onConfirm={() => deletion.mutate()}
          onClose={() => setDeleting(false)}
        >
          <DeletionConsequence id={group.id} />
        </Confirm>
      )}
    </>
  );
}
