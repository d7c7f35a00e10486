//! Renders alerts for each kind of channel. Findings can quote other servers and users, so their
//! text must never be interpreted as markup.

use serde_json::{Value, json};

use crate::{
    Severity, kind,
    policy::{Alert, AlertStatus},
};

/// The alerts that are sent together.
pub(crate) struct Message<'a> {
    /// The name of the cluster.
    pub(crate) cluster: &'a str,
    /// The host name of the sending node.
    pub(crate) host: &'a str,
    /// The origin of links to the admin console.
    pub(crate) public_url: &'a str,
    /// The alerts, the most important first.
    pub(crate) alerts: &'a [Alert],
}

impl Message<'_> {
    pub(crate) fn title(&self) -> String {
        let Some((first, others)) = self.alerts.split_first() else { return String::new() };
        let prefix = match first.status {
            AlertStatus::Firing | AlertStatus::Test => "",
            AlertStatus::Reminder => "Reminder: ",
            AlertStatus::Resolved => "Resolved: ",
        };
        let more = match others.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        format!("{prefix}{}{more} ({})", first.title, self.cluster)
    }

    /// Returns the body of an email.
    pub(crate) fn text(&self) -> String {
        let section = |alert| {
            format!("{}\n{}\n{}\n\n", heading(alert), details(alert).join("\n"), self.url(alert))
        };
        self.alerts.iter().map(section).chain([self.footer(), "\n".to_owned()]).collect()
    }

    pub(crate) fn slack(&self) -> Value {
        // Slack interprets angle brackets as links and mentions even if `mrkdwn` is disabled.
        let text = format!("{}\n\n{}", self.title(), self.text());
        let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        json!({ "text": text, "mrkdwn": false, "unfurl_links": false })
    }

    /// Returns an Adaptive Card in the envelope that Teams workflows expect.
    pub(crate) fn teams(&self) -> Value {
        let mut body = vec![card_text(&self.title(), "Bolder", "Default")];
        for alert in self.alerts {
            let colour = match (alert.status, alert.severity) {
                (AlertStatus::Resolved | AlertStatus::Test, _) => "Good",
                (_, Severity::Warning) => "Warning",
                (_, Severity::Critical) => "Attention",
            };
            body.push(card_text(&heading(alert), "Bolder", colour));
            body.extend(details(alert).iter().map(|text| card_text(text, "Default", "Default")));
        }
        body.push(card_text(&self.footer(), "Lighter", "Default"));
        let open = self.alerts.first().map(|alert| {
            json!({ "type": "Action.OpenUrl", "title": "Open admin console", "url": self.url(alert) })
        });
        json!({
            "type": "message",
            "attachments": [{
                "contentType": "application/vnd.microsoft.card.adaptive",
                "content": {
                    "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                    "type": "AdaptiveCard",
                    "version": "1.4",
                    "body": body,
                    "actions": open.as_slice(),
                },
            }],
        })
    }

    /// Returns the document that docs/reference/alerts.md describes.
    pub(crate) fn json(&self) -> Value {
        let alert = |alert: &Alert| {
            json!({
                "status": alert.status,
                "kind": alert.kind,
                "subject": alert.subject,
                "node": alert.node,
                "severity": alert.severity,
                "title": alert.title,
                "message": alert.message,
                "remedy": alert.remedy,
                "url": self.url(alert),
                "at": alert.at.0,
            })
        };
        let alerts: Vec<Value> = self.alerts.iter().map(alert).collect();
        json!({ "cluster": self.cluster, "sender": self.host, "title": self.title(), "alerts": alerts })
    }

    fn url(&self, alert: &Alert) -> String {
        let page = kind::by_name(&alert.kind).map_or("/alerts", |kind| kind.page);
        format!("{}/admin{page}", self.public_url)
    }

    fn footer(&self) -> String {
        format!("Sent by {}. You can manage alerts under System › Alerts.", self.host)
    }
}

fn heading(alert: &Alert) -> String {
    let label = match (alert.status, alert.severity) {
        (AlertStatus::Test, _) => "Test",
        (AlertStatus::Resolved, _) => "Resolved",
        (_, Severity::Warning) => "Warning",
        (_, Severity::Critical) => "Critical",
    };
    format!("{label}: {}", alert.title)
}

fn details(alert: &Alert) -> Vec<String> {
    let message = alert.message.trim_end_matches('.').replace(char::is_control, " ");
    let mut lines = match alert.status {
        AlertStatus::Test => return vec![alert.message.clone()],
        AlertStatus::Resolved => vec![format!("This problem has ended: {message}.")],
        _ => vec![format!("Problem: {message}."), format!("Remedy: {}", alert.remedy)],
    };
    lines.push(match alert.subject.as_str() {
        "" => format!("Kind: {}", alert.kind),
        subject => format!("Kind: {}, subject: {subject}", alert.kind),
    });
    lines
}

/// Returns a paragraph of a card. Unlike a `TextBlock`, a `TextRun` is not parsed as Markdown, but
/// it does expand date functions in double braces.
fn card_text(text: &str, weight: &str, colour: &str) -> Value {
    let text = text.replace("{{", "{ { ");
    let run = json!({ "type": "TextRun", "text": text, "weight": weight, "color": colour });
    json!({ "type": "RichTextBlock", "inlines": [run] })
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use super::*;

    const MARKUP: &str = "<!channel> & [a](https://a.test) \"b\"\n{{DATE(2020-01-01T00:00:00Z)}}";

    fn alert(status: AlertStatus) -> Alert {
        Alert {
            status,
            kind: "backup_failed".into(),
            subject: "nightly".into(),
            node: None,
            severity: Severity::Critical,
            title: "Backup failed".into(),
            message: MARKUP.into(),
            remedy: "Retry.".into(),
            sender: 1,
            at: Timestamp(5),
        }
    }

    fn message(alerts: &[Alert]) -> Message<'_> {
        Message { cluster: "x.test", host: "n1.x.test", public_url: "https://mail.x.test", alerts }
    }

    #[test]
    fn title_names_the_first_alert_and_counts_the_others() {
        let alerts = [alert(AlertStatus::Firing), alert(AlertStatus::Resolved)];
        assert_eq!(message(&alerts).title(), "Backup failed and 1 more (x.test)");
        assert_eq!(message(&alerts[1..]).title(), "Resolved: Backup failed (x.test)");
        assert!(message(&alerts).text().contains("\nhttps://mail.x.test/admin/backup\n"));
    }

    #[test]
    fn markup_in_a_finding_stays_text() {
        let alerts = [alert(AlertStatus::Firing)];
        let slack = message(&alerts).slack();
        assert!(slack["text"].as_str().unwrap().contains("&lt;!channel&gt; &amp; [a]"), "{slack}");
        assert_eq!(slack["mrkdwn"], false);

        let card = &message(&alerts).teams()["attachments"][0]["content"];
        let blocks = card["body"].as_array().unwrap();
        assert!(blocks.iter().all(|block| block["inlines"][0]["type"] == "TextRun"), "{card}");
        let problem = blocks[2]["inlines"][0]["text"].as_str().unwrap();
        assert!(problem.contains("[a](https://a.test)") && !problem.contains("{{"), "{problem}");

        assert_eq!(message(&alerts).json()["alerts"][0]["message"], MARKUP);
    }
}
