import { PasswordInput, Select, Textarea, TextInput } from "@mantine/core";

import { lines } from "../../shared/format";
import { fieldError } from "../../shared/parts/feedback";

export type DirectoryKind = "active_directory" | "open_directory" | "ldap";

const KINDS: { value: DirectoryKind; label: string }[] = [
  { value: "active_directory", label: "Active Directory" },
  { value: "open_directory", label: "Open Directory (macOS Server)" },
  { value: "ldap", label: "Another LDAP directory" },
];

/** How a directory is reached, as a form holds it. Used by the set-up and by the page of directories. */
export interface DirectoryForm {
  kind: DirectoryKind;
  directory_domain: string;
  controllers: string;
  tls: "ldaps" | "start_tls";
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
      <Select label="Kind of directory" allowDeselect={false} disabled={readOnly || props.known} value={form.kind} data={KINDS}
        onChange={(kind) => set({ ...form, kind: (kind ?? "active_directory") as DirectoryKind })} />
      <TextInput label={ldap ? "Domain of the directory" : "Active Directory domain"} description="Its DNS name, such as ad.example.com" required autoCapitalize="none" spellCheck={false}
        {...text("directory_domain")} />
      <TextInput label="Account to read with" description={ldap ? "Its distinguished name; it needs no more than to read" : "Such as reader@ad.example.com; it needs no more than to read"} required
        autoCapitalize="none" spellCheck={false} autoComplete="off" {...text("bind_name")} />
      <PasswordInput label="Its password" description={props.passwordHelp} autoComplete="new-password" {...text("bind_password")} />
      <Textarea label="Domain controllers" description="One in each line; empty: found by DNS" autosize minRows={1} autoCapitalize="none"
        spellCheck={false} {...text("controllers")} />
      <Select label="Protection of the connection" allowDeselect={false} disabled={readOnly} value={form.tls}
        data={[{ value: "ldaps", label: "LDAPS (port 636)" }, { value: "start_tls", label: "StartTLS (port 389)" }]}
        onChange={(tls) => set({ ...form, tls: (tls ?? "ldaps") as DirectoryForm["tls"] })} />
      <Textarea label="Certificate authority" description="PEM text of the authority that issued the controllers’ certificates; empty: those of this system"
        autosize minRows={2} maxRows={8} spellCheck={false} {...text("ca")} />
      <TextInput label="Where to search" description="Such as OU=Staff,DC=ad,DC=example,DC=com; empty: everywhere" {...text("base")} />
      <TextInput label="Only users that match" description="LDAP filter; empty: all" spellCheck={false} {...text("user_filter")} />
    </>
  );
}
