import { PasswordInput, Select, Textarea, TextInput } from "@mantine/core";

import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { fieldError } from "../../shared/parts/feedback";
import { protections } from "./protection";

export type DirectoryKind = "active_directory" | "open_directory" | "ldap";

const KINDS: { value: DirectoryKind; label: string }[] = [
  { value: "active_directory", label: "Active Directory" },
  { value: "open_directory", label: "Open Directory (macOS Server)" },
  { value: "ldap", label: t("Other LDAP directory") },
];

/** How a directory is reached, as a form holds it. Used by the set-up and by the page of directories. */
export interface DirectoryForm {
  kind: DirectoryKind;
  directory_domain: string;
  controllers: string;
  tls: "ldaps" | "start_tls" | "kerberos";
  ca: string;
  bind_name: string;
  bind_password: string;
  base: string;
  user_filter: string;
}

export const newDirectory: DirectoryForm = {
  kind: "active_directory", directory_domain: "", controllers: "", tls: "ldaps", ca: "", bind_name: "", bind_password: "", base: "", user_filter: "",
};

export function directoryInput(form: DirectoryForm) {
  return {
    kind: form.kind,
    directory_domain: form.directory_domain.trim(),
    controllers: lines(form.controllers),
    tls: form.tls,
    ca: form.ca.trim(),
    bind_name: form.bind_name.trim(),
    bind_password: form.bind_password,
    base: form.base.trim(),
    user_filter: form.user_filter.trim(),
  };
}

export function DirectoryFields(props: {
  form: DirectoryForm;
  set: (form: DirectoryForm) => void;
  readOnly: boolean;
  error: unknown;
  passwordHelp?: string;
  /** It is there already: what it is does not change. */
  known?: boolean;
}) {
  const { form, set, readOnly, error } = props;
  const ldap = form.kind !== "active_directory";
  const text = (field: keyof DirectoryForm) => ({
    value: form[field],
    readOnly,
    error: fieldError(error, field),
    onChange: (e: { currentTarget: { value: string } }) => set({ ...form, [field]: e.currentTarget.value }),
  });
  return (
    <>
      <Select label={t("Directory type")} allowDeselect={false} disabled={readOnly || props.known} value={form.kind} data={KINDS}
        onChange={(kind) => set({ ...form, kind: (kind ?? "active_directory") as DirectoryKind, tls: form.tls === "kerberos" ? "ldaps" : form.tls })} />
      <TextInput label={ldap ? t("Directory domain") : t("Active Directory domain")} description={t("The DNS name, such as ad.example.com")} required autoCapitalize="none" spellCheck={false}
        {...text("directory_domain")} />
      <TextInput label={t("Bind account")} description={ldap ? t("The distinguished name of an account with read access") : t("An account with read access, such as reader@ad.example.com")} required
        autoCapitalize="none" spellCheck={false} autoComplete="off" {...text("bind_name")} />
      <PasswordInput label={t("Bind password")} description={props.passwordHelp} autoComplete="new-password" {...text("bind_password")} />
      <Textarea label={t("Domain controllers")} description={t("One per line. Leave empty to discover them through DNS.")} autosize minRows={1} autoCapitalize="none"
        spellCheck={false} {...text("controllers")} />
      <Select label={t("Connection security")} allowDeselect={false} disabled={readOnly} value={form.tls}
        data={protections(!ldap)} error={fieldError(error, "tls")}
        onChange={(tls) => set({ ...form, tls: (tls ?? "ldaps") as DirectoryForm["tls"] })} />
      <Textarea label={t("CA certificate")} description={t("The CA that issued the domain controllers’ certificates, in PEM format. Leave empty to use the system’s trusted CAs.")}
        autosize minRows={2} maxRows={8} spellCheck={false} {...text("ca")} />
      <TextInput label={t("Search base")} description={t("For example, OU=Staff,DC=ad,DC=example,DC=com. Leave empty to search the whole directory.")} {...text("base")} />
      <TextInput label={t("User filter")} description={t("An LDAP filter. Leave empty to include all users.")} spellCheck={false} {...text("user_filter")} />
    </>
  );
}
