import { Button, FileButton, Group, Text, Textarea, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useRef, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { lines, saveText } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { type Column, Listing } from "../../../shared/parts/listing";
import { useRights } from "../../../shared/session";
import { type Chosen, People } from "../../parts/people";
import { MemberImportDialog } from "./member-import";
import { STATUS } from "./member-status";

type Member = Schemas["ListMemberView"];
type Change = Partial<Schemas["ListMemberChange"]>;

export function MembersDialog({ list, close }: { list: Schemas["MailingListView"]; close: () => void }) {
  const queries = useQueryClient();
  const { changeAccounts } = useRights();
  const at = { id: list.id };
  const [typed, setTyped] = useState("");
  const [search] = useDebouncedValue(typed.trim(), 300);
  const [addresses, setAddresses] = useState("");
  const [file, setFile] = useState<File | null>(null);
  const resetFile = useRef<() => void>(null);
  const closeImport = () => {
    setFile(null);
    // Without the reset, the browser ignores a corrected file of the same name.
    resetFile.current?.();
  };
  const members = useQuery({
    queryKey: ["mailing-lists", list.id, "members", search],
    queryFn: () => api("get", "/mailing-lists/{id}/members", { at, query: { search } }),
    placeholderData: keepPreviousData,
  });
  const refresh = () => queries.invalidateQueries({ queryKey: ["mailing-lists"] });
  const change = useMutation({
    mutationFn: (input: Change) => api("post", "/mailing-lists/{id}/members", { at, body: { add: [], remove: [], csv: "", skip_invalid: false, ...input } }),
    onSuccess: refresh,
  });
  // Accounts are added by ID, because a group need not have an address.
  const addAccounts = useMutation({
    mutationFn: (chosen: Chosen[]) => api("post", "/groups/{id}/members", { at, body: { add: chosen.map((one) => one.id), remove: [] } }),
    onSuccess: refresh,
  });
  const download = useMutation({
    mutationFn: () => api("get", "/mailing-lists/{id}/members/export", { at }),
    onSuccess: ({ csv }) => saveText(`${list.name}.csv`, `\uFEFF${csv}`),
  });
  const action = (label: string, input: Change) => <Button variant="default" size="xs" disabled={change.isPending} onClick={() => change.mutate(input)}>{label}</Button>;
  const actions = ({ address, status }: Member) => (
    <Group gap="xs">
      {status !== "subscribed" && action(status === "pending" ? t("Approve|list") : t("Resume|list"), { add: [address] })}
      {status !== "unsubscribed" && action(status === "pending" ? t("Reject|list") : t("Remove"), { remove: [address] })}
    </Group>
  );
  const columns: Column<Member>[] = [
    { title: t("Address"), cell: (member) => member.address },
    { title: t("Name"), cell: (member) => <bdi>{member.name}</bdi> },
    { title: t("Status"), cell: (member) => STATUS[member.status] },
    ...(changeAccounts ? [{ title: t("Actions"), cell: actions }] : []),
  ];
  return (
    <Editor title={t("Members of {list}", { list: list.mail })} opened keep onClose={close}
      extra={<Button variant="default" loading={download.isPending} onClick={() => download.mutate()}>{t("Export members (CSV)")}</Button>}>
      {changeAccounts && (
        <>
          <People title={t("Users, groups and contacts")} add={t("Add a member")} none={t("The list follows changes of these accounts.")} people={[]} set={addAccounts.mutate} readOnly={false} self={list.id} />
          <Textarea label={t("Other addresses|list")} description={t("One address per line. Add only people who have agreed to receive the posts.")} autosize minRows={2}
            value={addresses} onChange={(e) => setAddresses(e.currentTarget.value)} />
          <Group>
            <Button disabled={lines(addresses).length === 0} onClick={() => change.mutate({ add: lines(addresses) }, { onSuccess: () => setAddresses("") })}>{t("Add these addresses")}</Button>
            <FileButton accept=".csv,.txt" resetRef={resetFile} onChange={setFile}>
              {(props) => <Button variant="default" {...props}>{t("Import members (CSV)")}</Button>}
            </FileButton>
          </Group>
        </>
      )}
      {file && <MemberImportDialog listId={list.id} file={file} close={closeImport} />}
      <ProblemAlert error={change.error ?? addAccounts.error ?? download.error} />
      <TextInput type="search" label={t("Search")} value={typed} onChange={(e) => setTyped(e.currentTarget.value)} />
      <Loaded query={members}>
        {({ items, total }) => (
          <>
            {items.length === 0 ? <Empty title={t("No members")} /> : <Listing label={t("Members")} columns={columns} rows={items} rowKey={(member) => member.address} />}
            {total > items.length && <Text size="sm" c="dimmed">{t("{shown} of {total} members are shown. Search to find the others.", { shown: items.length, total })}</Text>}
          </>
        )}
      </Loaded>
    </Editor>
  );
}
