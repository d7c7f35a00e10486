// The dialogs that secure a compromised account and offboard a user.

import { Alert, Button, Checkbox, List, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, type ReactNode, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import type { Choice } from "../../../shared/parts/listing";
import { ShownOnce } from "../../../shared/parts/once";
import { RemoveButton } from "../../../shared/parts/remove";
import { type Chosen, People } from "../../parts/people";
import { describeEntry, type Entry, EntryTable, type Procedure, SignIns, Unchecked } from "./access-entries";

type User = Schemas["UserView"];
type Result = Schemas["ProcedureResult"];

interface DialogProps {
  user: User;
  onClose: () => void;
}

/** The procedures that apply to a user or shared mailbox. */
export function ProcedureButtons({ user }: { user: User }): ReactNode {
  const [opened, setOpened] = useState<Procedure>();
  const close = (): void => setOpened(undefined);
  return (
    <>
      {user.purpose === "person" && <Button variant="default" onClick={() => setOpened("secure")}>{t("Secure this account")}</Button>}
      {user.purpose === "person" && <Button variant="default" onClick={() => setOpened("offboard")}>{t("Offboard this user")}</Button>}
      {user.purpose === "shared" && !user.mapped && (
        <RemoveButton label={t("Convert to a user")} what={user.mail} title={t("Convert {name} to a user?", { name: user.mail })} onRemoved={close}
          remove={() => api("post", "/shared-mailboxes/{id}/convert", { at: { id: user.id } })}
          consequence={t("The user stays disabled until you enable the account. The members lose their access.")} />
      )}
      {opened === "secure" && <SecureDialog user={user} onClose={close} />}
      {opened === "offboard" && <OffboardDialog user={user} onClose={close} />}
    </>
  );
}

function SecureDialog({ user, onClose }: DialogProps): ReactElement {
  const [disable, setDisable] = useState(user.mapped);
  const about = user.mapped
    ? t("All sessions end. Reset the password in the external directory, because it cannot be reset here.")
    : t("All sessions end, and the password is replaced with a temporary one.");
  return (
    <ProcedureDialog user={user} onClose={onClose} procedure="secure" title={t("Secure this account")} about={about}
      run={(keep) => api("post", "/users/{id}/secure", { at: { id: user.id }, body: { keep, disable } })}
      options={() => <Checkbox label={t("Disable the account until you enable it again")} checked={disable} onChange={(event) => setDisable(event.currentTarget.checked)} />} />
  );
}

function OffboardDialog({ user, onClose }: DialogProps): ReactElement {
  const [convert, setConvert] = useState(false);
  const [members, setMembers] = useState<Chosen[]>([]);
  const sharedWith = convert ? members.map((member) => member.id) : null;
  const options = (error: unknown): ReactNode => !user.mapped && (
    <>
      <Checkbox label={t("Convert to a shared mailbox")} checked={convert} onChange={(event) => setConvert(event.currentTarget.checked)}
        description={t("It keeps receiving mail, and its members can read and answer it. The members replace all delegates.")} />
      {convert && (
        <People title={t("Members")} add={t("Add a member")} none={t("No members")} kinds={["user", "group"]} self={user.id}
          people={members} set={setMembers} readOnly={false} error={fieldError(error, "shared_with")} />
      )}
    </>
  );
  return (
    <ProcedureDialog user={user} onClose={onClose} procedure="offboard" title={t("Offboard this user")} options={options}
      about={t("The account is disabled, and all sessions end. The mail stays in the mailbox.")}
      run={(keep) => api("post", "/users/{id}/offboard", { at: { id: user.id }, body: { keep, shared_with: sharedWith, dry_run: false } })} />
  );
}

interface ProcedureProps extends DialogProps {
  procedure: Procedure;
  title: string;
  about: string;
  options: (error: unknown) => ReactNode;
  run: (keep: string[]) => Promise<Result>;
}

function ProcedureDialog({ user, onClose, procedure, title, about, options, run }: ProcedureProps): ReactElement {
  const queries = useQueryClient();
  const [keep, setKeep] = useState<string[]>([]);
  const action = useMutation({ mutationFn: () => run(keep), gcTime: 0, onSettled: () => void queries.invalidateQueries({ queryKey: ["users"] }) });
  const review = useQuery({
    queryKey: ["access-review", user.id, procedure],
    queryFn: () => api("get", "/users/{id}/access-review", { at: { id: user.id }, query: { procedure } }),
    gcTime: 0,
  });
  const choice: Choice<Entry> = {
    name: (entry) => describeEntry(entry, procedure),
    isChosen: (entry) => !keep.includes(entry.id),
    choose: (entries, isChosen) => {
      const ids = entries.map((entry) => entry.id);
      setKeep([...keep.filter((id) => !ids.includes(id)), ...(isChosen ? [] : ids)]);
    },
  };
  if (action.data) return <Editor title={title} opened onClose={onClose} keep><Outcome result={action.data} procedure={procedure} /></Editor>;
  return (
    <Editor title={title} opened onClose={onClose} save={title} busy={action.isPending} error={action.error} onSave={review.data && (() => action.mutate())}>
      <Text size="sm">{about}</Text>
      <Loaded query={review}>
        {(found) => (
          <>
            <Unchecked parts={found.unchecked} />
            {found.entries.length === 0 ? <Text size="sm">{t("Nothing else was found that gives access or sends mail elsewhere.")}</Text> : (
              <>
                <Text size="sm">{t("These entries give access or send mail elsewhere. Clear those that you want to keep.")}</Text>
                <EntryTable entries={found.entries} procedure={procedure} label={t("Access and forwarding")} choice={choice} />
              </>
            )}
            {options(action.error)}
            <SignIns review={found} />
          </>
        )}
      </Loaded>
    </Editor>
  );
}

function Outcome({ result, procedure }: { result: Result; procedure: Procedure }): ReactElement {
  const isComplete = result.failed.length === 0 && result.unchecked.length === 0;
  const success = procedure === "secure" ? t("The account has been secured.") : t("The user has been offboarded.");
  return (
    <Stack>
      <Alert role="status" variant="light" color={isComplete ? "green" : "orange"} title={isComplete ? success : t("Some steps remain. Remove the cause, and repeat the procedure.")}>
        <List size="sm">
          <List.Item>{t("The user has been signed out of all browsers and mail clients.")}</List.Item>
          {result.disabled && <List.Item>{result.converted ? t("The mailbox is a shared mailbox now.") : t("The account is disabled.")}</List.Item>}
          {result.failed.map(({ entry, error }) => (
            <List.Item key={entry.id}>{t("Failed: {entry}: {error}", { entry: describeEntry(entry, procedure), error: said(error) })}</List.Item>
          ))}
        </List>
      </Alert>
      <Unchecked parts={result.unchecked} />
      {result.password && (
        <ShownOnce label={t("Temporary password")} value={result.password} about={t("Do not send it to this mailbox. The user must change it in a browser at the next sign-in.")} />
      )}
      {result.done.length > 0 && <EntryTable entries={result.done} procedure={procedure} label={t("Completed steps")} />}
    </Stack>
  );
}
