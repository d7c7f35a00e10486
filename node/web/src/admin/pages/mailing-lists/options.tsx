import { NativeSelect, Switch, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { lines } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { AccountFields, accountForm, accountInput, newAccount, PublishedSwitch } from "../../parts/accounts";
import { GroupFolderField } from "../../parts/group-folder";
import { useTakeOver } from "../../parts/override";
import { RuleTargetWarning } from "../../parts/rule-target-warning";

type Options = Required<Schemas["MailingListOptions"]>;
type OptionOf<T> = { [Name in keyof Options]: Options[Name] extends T ? Name : never }[keyof Options];

const DEFAULTS: Options = {
  moderators: [], subscription: "closed", member_posts: "allowed", non_member_posts: "denied", moderator_posts: "allowed",
  reply_to: "sender", reply_address: "", subject_prefix: "", footer: "", welcome_text: "", language: "",
  hide_sender: false, allow_empty_subject: true, notify_pending: true, notify_membership: false, notify_bounces: false,
};

const RULES = { allowed: t("Allowed|list"), moderated: t("A moderator must approve"), denied: t("Denied|list") };
const SUBSCRIPTION = { open: t("Anyone can subscribe"), moderated: t("A moderator must approve"), closed: t("Only administrators add members") };
const REPLY_TO = { sender: t("The author"), list: t("The list"), sender_and_list: t("The author and the list"), address: t("Another address|list") };

export function OptionsDialog({ before, close }: { before?: Schemas["MailingListView"]; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const [options, setOptions] = useState<Options>({ ...DEFAULTS, ...before?.options });
  const [moderators, setModerators] = useState(options.moderators.join("\n"));
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: () => {
      const body = { ...accountInput(account, before), options: { ...options, moderators: lines(moderators) } };
      return takeOver.send((take_over) => (before ? api("put", "/mailing-lists/{id}", { at: { id: before.id }, body: { ...body, take_over } }) : api("post", "/mailing-lists", { body: { ...body, take_over } })));
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const choice = (name: OptionOf<string | null>, label: string, choices: Record<string, string>) => (
    <NativeSelect label={label} data={Object.entries(choices).map(([value, text]) => ({ value, label: text }))} value={options[name] ?? ""} disabled={readOnly}
      onChange={(e) => setOptions({ ...options, [name]: e.currentTarget.value || null })} />
  );
  const text = (name: OptionOf<string>) => ({
    value: options[name], readOnly, error: fieldError(save.error, name),
    onChange: (e: { currentTarget: { value: string } }) => setOptions({ ...options, [name]: e.currentTarget.value }),
  });
  const toggle = (name: OptionOf<boolean>, label: string) => (
    <Switch label={label} checked={options[name]} disabled={readOnly} onChange={(e) => setOptions({ ...options, [name]: e.currentTarget.checked })} />
  );
  const removal = before && !readOnly && (
    <RemoveButton label={t("Delete mailing list")} what={before.mail} consequence={<>{t("The members and options are deleted. The archive folder stays.")}<RuleTargetWarning accounts={[before.id]} /></>} onRemoved={close}
      remove={() => api("delete", "/groups/{id}", { at: { id: before.id } })} />
  );
  return (
    <Editor title={before ? before.mail : t("Add a mailing list")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()} extra={removal}>
      <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel={t("Name")}
        nameHelp={t("The part of the address before the @. It cannot be changed later.")} />
      <Textarea label={t("Moderators")} description={t("One address per line. Without a moderator, postmaster receives the requests.")} autosize minRows={2}
        value={moderators} readOnly={readOnly} error={fieldError(save.error, "moderators")} onChange={(e) => setModerators(e.currentTarget.value)} />
      {choice("subscription", t("Subscription|list"), SUBSCRIPTION)}
      {before && <TextInput label={t("Subscription page")} value={before.subscription_url} readOnly />}
      {choice("member_posts", t("Posts from members"), RULES)}
      {choice("non_member_posts", t("Posts from non-members"), RULES)}
      {choice("moderator_posts", t("Posts from moderators"), { ...RULES, "": t("According to their membership") })}
      {choice("reply_to", t("Replies go to|list"), REPLY_TO)}
      {options.reply_to === "address" && <TextInput type="email" label={t("Address for replies")} {...text("reply_address")} />}
      <TextInput label={t("Subject prefix")} description={t("A prefix or a footer invalidates the author’s DKIM signature, so the list may have to replace the From address.")} {...text("subject_prefix")} />
      <Textarea label={t("Footer|list")} autosize minRows={2} {...text("footer")} />
      <Textarea label={t("Welcome text")} description={t("Members who subscribe themselves receive this text.")} autosize minRows={2} {...text("welcome_text")} />
      <TextInput label={t("Language of automatic messages")} description={t("A language tag such as en or de. The default is the language of the domain.")} {...text("language")} />
      {before && <GroupFolderField id={before.id} label={t("Archive folder|list")} readOnly={readOnly} />}
      {toggle("hide_sender", t("Hide the author’s address"))}
      {toggle("allow_empty_subject", t("Allow posts without a subject"))}
      {toggle("notify_pending", t("Tell authors and applicants that a moderator must approve"))}
      {toggle("notify_membership", t("Tell moderators when members subscribe or unsubscribe"))}
      {toggle("notify_bounces", t("Tell moderators about bounces"))}
      <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      {takeOver.dialog}
    </Editor>
  );
}
