import { List, PasswordInput, Text } from "@mantine/core";

import { said, t } from "../language";
import { passwordProblem, PasswordStrength } from "./password";

/** A new password, typed twice. */
export interface NewPassword {
  next: string;
  again: string;
}

export const noNewPassword: NewPassword = { next: "", again: "" };

/** Whether it can be sent. A directory has rules of its own, and says what it misses. */
export function isReady({ next, again }: NewPassword, name: string, inDirectory: boolean): boolean {
  return next !== "" && next === again && (inDirectory || !passwordProblem(next, name));
}

export function NewPasswordFields(props: {
  password: NewPassword;
  set: (password: NewPassword) => void;
  name: string;
  /** What it must be like, a phrase each. */
  rules?: string[];
  inDirectory?: boolean;
  error?: string;
  autoFocus?: boolean;
}) {
  const { password, set, rules = [] } = props;
  const { next, again } = password;
  return (
    <>
      <div>
        <PasswordInput label={t("New password")} value={next} onChange={(e) => set({ ...password, next: e.currentTarget.value })} autoComplete="new-password" error={props.error}
          autoFocus={props.autoFocus} />
        {!props.inDirectory && <PasswordStrength password={next} name={props.name} />}
        {rules.length > 0 && next === "" && (
          <Text size="xs" c="dimmed" mt={6} component="div">{t("Requirements:")}<List size="xs">{rules.map((rule) => <List.Item key={rule}>{said(rule)}</List.Item>)}</List></Text>
        )}
      </div>
      <PasswordInput label={t("Confirm new password")} value={again} onChange={(e) => set({ ...password, again: e.currentTarget.value })} autoComplete="new-password"
        error={again !== "" && again !== next ? t("The passwords do not match") : undefined} />
    </>
  );
}
