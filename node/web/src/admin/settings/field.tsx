import { Anchor, NativeSelect, NumberInput, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";

import { t } from "../../shared/language";
import { AmountField, unitsOf } from "./amount";
import { homeOf } from "./homes";
import { ListInput } from "./list-input";
import { choicesOf, type Draft, format, helpOf, listExample, matches, type Setting, toDraft } from "./setting";

/** Only certificates in PEM format have a limit above this one. They need several lines. */
const MAX_LINE_BYTES = 4096;

interface FieldProps {
  setting: Setting;
  draft: Draft;
  onChange: (draft: Draft) => void;
  error?: string;
  readOnly: boolean;
}

/** One row of a settings form. The control has the setting's stored name as its id. */
export function SettingField({ withName, ...props }: FieldProps & { withName?: boolean }) {
  const { setting, draft, error } = props;
  const { name } = setting;
  const reset = () => {
    props.onChange(toDraft(setting, setting.default));
    document.getElementById(name)?.focus();
  };
  return (
    <div className="setting" data-unsaved={!matches(setting, draft, setting.value) || undefined}>
      <div>
        <Text component="label" id={`${name}-label`} htmlFor={name} size="sm" fw={600}>{homeOf(name).label}</Text>
        <Text id={`${name}-help`} size="sm" c="dimmed" className="wrap">{helpOf(setting)}</Text>
        {withName && <Text size="xs" c="dimmed" ff="monospace" className="wrap">{name}</Text>}
      </div>
      <Stack gap={4}>
        <Control {...props} />
        {error && <Text id={`${name}-error`} role="alert" size="sm" c="var(--mantine-color-error)" className="wrap">{error}</Text>}
        {!matches(setting, draft, setting.default) && (
          <Text size="xs" c="dimmed" className="wrap">
            {t("Default: {value}.", { value: format(setting, setting.default) })}{" "}
            {!props.readOnly && <Anchor component="button" type="button" inherit underline="always" aria-describedby={`${name}-label`} onClick={reset}>{t("Reset to default")}</Anchor>}
          </Text>
        )}
      </Stack>
    </div>
  );
}

function Control({ setting, draft, onChange, error, readOnly }: FieldProps) {
  const { name: id } = setting;
  const { label } = homeOf(id);
  // Mantine overwrites `aria-describedby` unless it is passed in `attributes`.
  const attributes = { input: { "aria-describedby": error ? `${id}-error ${id}-help` : `${id}-help` } };
  const common = { id, attributes, error: Boolean(error) };
  const [units, choices] = [unitsOf(id, setting.max ?? undefined), choicesOf(setting)];
  if (typeof draft === "boolean") {
    return <Switch {...common} checked={draft} disabled={readOnly} onChange={(e) => onChange(e.currentTarget.checked)} />;
  }
  if (Array.isArray(draft)) {
    return <ListInput id={id} attributes={attributes} label={label} example={listExample(setting) ?? ""} value={draft} onChange={onChange} problem={error} readOnly={readOnly} />;
  }
  if (typeof draft !== "string") {
    const number = { ...common, readOnly, w: 140 };
    if (units) return <AmountField {...number} label={label} units={units} value={draft} onChange={onChange} />;
    return <NumberInput {...number} value={draft ?? ""} onChange={(next) => onChange(next === "" ? null : Number(next))} allowDecimal={false} allowNegative={false} hideControls />;
  }
  if (choices.length > 0) {
    return <NativeSelect {...common} data={choices} value={draft} disabled={readOnly} onChange={(e) => onChange(e.currentTarget.value)} />;
  }
  const text = { ...common, value: draft, readOnly, autoCapitalize: "none", spellCheck: false };
  if ((setting.max ?? 0) > MAX_LINE_BYTES) {
    return <Textarea {...text} className="script" autosize minRows={2} maxRows={8} onChange={(e) => onChange(e.currentTarget.value)} />;
  }
  return <TextInput {...text} onChange={(e) => onChange(e.currentTarget.value)} />;
}
