import { t } from "../../shared/language";
import { complain, dismiss, type Notice, undo, useNotices } from "../notices";
import { Tool } from "./icon";

function One({ notice }: { notice: Notice }) {
  const act = () => {
    dismiss(notice.id);
    Promise.resolve().then(notice.action?.run).catch(complain);
  };
  return (
    <div className="shell-notice" data-error={notice.isError || undefined} role={notice.isError ? "alert" : undefined}>
      <span>{notice.text}</span>
      {notice.undo && <button type="button" onClick={() => undo(notice)}>{t("Undo")}</button>}
      {notice.action && <button type="button" onClick={act}>{notice.action.label}</button>}
      <Tool icon="close" label={t("Dismiss")} onClick={() => dismiss(notice.id)} />
    </div>
  );
}

export function Notices() {
  return <div className="shell-notices" role="status" aria-atomic={false}>{useNotices().map((notice) => <One key={notice.id} notice={notice} />)}</div>;
}
