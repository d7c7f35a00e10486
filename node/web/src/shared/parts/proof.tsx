import { PasswordInput, TextInput } from "@mantine/core";

import { Problem } from "../api/client";
import { t } from "../language";
import { useSession } from "../session";
import { fieldError } from "./feedback";

/** What shows that the owner of the account sits in front of the browser. */
export interface Proof {
  password: string;
  code: string;
}

export const noProof: Proof = { password: "", code: "" };

/** Whether the password was right and only the code of the second factor is missing. */
export function wantsCode(error: unknown): boolean {
  return error instanceof Problem && error.code === "second_factor";
}

/** The password, and the code where there is a second factor. */
export function ProofFields(props: { proof: Proof; set: (proof: Proof) => void; withCode: boolean; error: unknown }) {
  const { proof, set, error } = props;
  const onlyCode = wantsCode(error);
  // A recent sign-in without a password is sufficient, so the fields appear only if the server rejects the empty password.
  const isPasswordless = ["passkey", "OpenID Connect"].includes(useSession().data?.mechanism ?? "");
  if (isPasswordless && proof.password === "" && !fieldError(error, "password")) return null;
  return (
    <>
      <PasswordInput label={t("Your password")} description={t("Confirm your identity to continue")} required withAsterisk={false} value={proof.password}
        onChange={(e) => set({ ...proof, password: e.currentTarget.value })} autoComplete="current-password"
        error={onlyCode ? undefined : fieldError(error, "password")} />
      {(props.withCode || onlyCode) && (
        <TextInput label={t("Verification code or recovery code")} required withAsterisk={false} value={proof.code}
          onChange={(e) => set({ ...proof, code: e.currentTarget.value })} autoComplete="one-time-code" autoCapitalize="none" spellCheck={false}
          error={fieldError(error, "code")} />
      )}
    </>
  );
}
